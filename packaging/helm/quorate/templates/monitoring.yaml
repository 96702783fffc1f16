{{- $name := include "quorate.name" . }}
{{- $labels := merge (include "quorate.labels" (list . "monitoring") | fromYaml) .Values.monitoring.labels }}
{{- if .Values.monitoring.podMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  labels: {{ toJson $labels }}
  annotations: {{ .Values.commonAnnotations | default dict | toJson }}
spec:
  selector:
    matchLabels: {{ omit (include "quorate.selector" (list . "member") | fromYaml) "app.kubernetes.io/component" | toJson }}
  podMetricsEndpoints:
    - port: metrics
      interval: 15s
      # The alert rules expect one job for each cluster, whose name begins with "quorate".
      relabelings:
        - {action: replace, targetLabel: job, replacement: quorate-{{ .Release.Namespace }}-{{ ternary .Release.Name $name (empty (or .Values.nameOverride .Values.fullnameOverride)) }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- if .Values.monitoring.prometheusRule }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels: {{ toJson $labels }}
  annotations: {{ .Values.commonAnnotations | default dict | toJson }}
spec: {{- .Files.Get "alerts.yml" | required "the chart lacks alerts.yml" | fromYaml | toYaml | nindent 2 }}
{{- end }}
