{{- $cluster := include "subak.cluster" . }}
{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
{{ include "subak.metadata" (list . "") }}
    {{- include "subak.optional" (list 4 .Values.serviceMonitor.labels) }}
spec:
  selector:
    matchLabels:
      {{- include "subak.release" . | nindent 6 }}
      app.kubernetes.io/component: peers
  endpoints:
    - port: http-admin
      interval: {{ .Values.serviceMonitor.interval }}
      authorization:
        credentials: {name: {{ include "subak.secret" . | quote }}, key: read-token}
      # The dashboard and the alerts select by these labels.
      relabelings:
        - {action: replace, targetLabel: job, replacement: subak}
        - {action: replace, targetLabel: subak_cluster, replacement: {{ quote $cluster }}}
        {{- with .Values.pop.name }}
        - {action: replace, targetLabel: pop, replacement: {{ quote . }}}
        {{- else }}
        - {action: replace, targetLabel: pop, sourceLabels: [__meta_kubernetes_pod_name]}
        {{- end }}
{{- end }}
{{- if .Values.prometheusRule.enabled }}
{{- /* Restrict every metric to this cluster, or each release would repeat the alerts of the others. */}}
{{- $alerts := .Files.Get "files/alerts.yml" | fromYaml }}
{{- range $alerts.groups }}
  {{- range .rules }}
    {{- $_ := regexReplaceAll `\b(budget_\w+|subak:\w+|up)\b` .expr (printf "${1}{subak_cluster=%q}" $cluster) | replace "}{" "," | set . "expr" }}
  {{- end }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
{{ include "subak.metadata" (list . "") }}
    {{- include "subak.optional" (list 4 .Values.prometheusRule.labels) }}
spec:
  {{- toYaml $alerts | nindent 2 }}
{{- end }}
{{- if .Values.dashboard.enabled }}
---
apiVersion: v1
kind: ConfigMap
{{ include "subak.metadata" (list . "-dashboard") }}
    {{- include "subak.optional" (list 4 .Values.dashboard.labels) }}
data:
  subak.json: {{ .Files.Get "files/dashboard.json" | toJson }}
{{- end }}
