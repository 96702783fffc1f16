# A proxy on 127.0.0.1:23790 of every node, for programs on the node and pods with hostNetwork.
# Replace the endpoints and the image's tag, name the applications' user IDs, and create the Secret: see docs/containers.md.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: quorate-proxy
  namespace: kube-system
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: quorate-proxy}
  template:
    metadata:
      labels: {app.kubernetes.io/name: quorate-proxy}
    spec:
      hostNetwork: true
      # Otherwise a pod in the host's network cannot resolve the names of Services.
      dnsPolicy: ClusterFirstWithHostNet
      automountServiceAccountToken: false
      priorityClassName: system-node-critical
      tolerations:
        - operator: Exists
      securityContext:
        runAsNonRoot: true
        # The proxy serves its own user, so that must not be the image's, which many other containers share.
        runAsUser: 64790
        runAsGroup: 64790
        fsGroup: 64790
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: proxy
          image: localhost/quorate:0.8.0-dev
          imagePullPolicy: Never
          workingDir: /
          env:
            # The numeric user IDs that may use the proxy besides root, separated by commas.
            - {name: QUORATE_PROXY_ALLOWED_USERS, value: ""}
          command:
            - quorate
            - proxy
            - --endpoints=https://10.0.8.1:2379,https://10.0.8.2:2379,https://10.0.8.3:2379
            - --cacert=/etc/quorate/pki/ca.pem
            - --cert=/etc/quorate/pki/cert.pem
            - --key=/etc/quorate/pki/key.pem
            - --listen-client-urls=http://127.0.0.1:23790
            - --listen-metrics-urls=http://127.0.0.1:2382
            - --data-dir=/var/lib/quorate/proxy
          # No liveness probe: /health also fails when no member is available, which a restart does not fix.
          readinessProbe:
            httpGet: {host: 127.0.0.1, port: 2382, path: /health}
            periodSeconds: 5
          resources:
            requests: {cpu: 10m, memory: 32Mi}
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/quorate}
            - {name: pki, mountPath: /etc/quorate/pki, readOnly: true}
      volumes:
        - name: data
          emptyDir: {}
        - name: pki
          secret: {secretName: quorate-proxy, defaultMode: 0440}
