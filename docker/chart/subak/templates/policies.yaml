{{- if .Values.podDisruptionBudget.enabled }}
apiVersion: policy/v1
kind: PodDisruptionBudget
{{ include "subak.metadata" (list . "") }}
spec:
  maxUnavailable: {{ toJson .Values.podDisruptionBudget.maxUnavailable }}
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "subak.selector" . | nindent 6 }}
{{- end }}
{{- if .Values.networkPolicy.enabled }}
{{- $own := list (dict "podSelector" (dict "matchLabels" (include "subak.release" . | fromYaml))) }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "subak.metadata" (list . "") }}
spec:
  podSelector:
    matchLabels:
      {{- include "subak.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 7946, protocol: TCP}, {port: 7946, protocol: UDP}]
      {{- if not .Values.pop.name }}
      from: {{ toJson $own }}
      {{- end }}
    - ports: [{port: 7947}]
      from: {{ concat $own .Values.networkPolicy.adminFrom | toJson }}
    {{- with include "subak.limitAPIPort" . }}
    - ports: [{port: {{ . }}}]
    {{- end }}
    {{- range include "subak.ports" . | fromYamlArray }}
    - ports: [{port: {{ .targetPort | default .port }}, protocol: {{ .protocol | default "TCP" }}}]
    {{- end }}
{{- end }}
