# Backs up kubeadm's stacked etcd, whether it runs Quorate or etcd: see docs/kubernetes.md.
# Replace the image's tag, and save it as /etc/kubernetes/manifests/quorate-backup.yaml. Settings are in /etc/quorate/backup.yaml.
apiVersion: v1
kind: Pod
metadata:
  name: quorate-backup
  namespace: kube-system
spec:
  hostNetwork: true
  priorityClassName: system-node-critical
  securityContext:
    seccompProfile: {type: RuntimeDefault}
  containers:
    - name: backup
      image: localhost/quorate:0.8.0-dev
      imagePullPolicy: Never
      command: [quorate, backup, run]
      # Variables rather than flags, so that commands from `kubectl exec` have them too.
      env:
        - {name: ETCDCTL_ENDPOINTS, value: "https://127.0.0.1:2379"}
        - {name: ETCDCTL_CACERT, value: /etc/kubernetes/pki/etcd/ca.crt}
        - {name: ETCDCTL_CERT, value: /etc/kubernetes/pki/etcd/healthcheck-client.crt}
        - {name: ETCDCTL_KEY, value: /etc/kubernetes/pki/etcd/healthcheck-client.key}
      resources:
        requests: {cpu: 10m, memory: 64Mi}
      securityContext:
        readOnlyRootFilesystem: true
        allowPrivilegeEscalation: false
        capabilities: {drop: [ALL]}
      volumeMounts:
        - {name: backups, mountPath: /var/lib/quorate}
        - {name: settings, mountPath: /etc/quorate, readOnly: true}
        - {name: etcd-certs, mountPath: /etc/kubernetes/pki/etcd, readOnly: true}
  volumes:
    - name: backups
      hostPath: {path: /var/lib/quorate, type: DirectoryOrCreate}
    - name: settings
      hostPath: {path: /etc/quorate, type: Directory}
    - name: etcd-certs
      hostPath: {path: /etc/kubernetes/pki/etcd, type: Directory}
