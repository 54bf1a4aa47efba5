{{/* What the nodes and the Jobs share. _job.tpl has the exceptions for Jobs. */}}

{{/* Service links are off because a Service named subak would add SUBAK_PORT and the like to Subak's own variables. */}}
{{- define "subak.pod" -}}
enableServiceLinks: false
{{- include "subak.optional" (list 0 (dict "securityContext" .Values.podSecurityContext)) }}
{{- include "subak.optional" (list 0 (pick .Values "imagePullSecrets" "serviceAccountName" "priorityClassName" "nodeSelector" "tolerations")) }}
{{- end }}

{{- define "subak.container" -}}
image: {{ print .Values.image.repository ":" (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
{{- include "subak.optional" (list 0 (pick .Values "securityContext" "resources")) }}
{{- end }}

{{- define "subak.env" -}}
- {name: SUBAK_CONFIG, value: /etc/subak/subak.yaml}
# For commands run by kubectl exec.
- {name: SUBAK_TOKEN_FILE, value: /etc/subak-secret/admin-token}
{{- if .Values.serviceMonitor.enabled }}
- {name: SUBAK_ADMIN_READ_TOKEN_FILE, value: /etc/subak-secret/read-token}
{{- end }}
{{- if .Values.pop.name }}
- {name: SUBAK_NODE, value: {{ quote .Values.pop.name }}}
- {name: HOST_IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
- {name: SUBAK_GOSSIP_ADVERTISE, value: "[{{ .Values.pop.advertise | default "$(HOST_IP)" }}]:{{ int .Values.pop.port }}"}
{{- else }}
- {name: SUBAK_NODE, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
- {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
- {name: SUBAK_GOSSIP_ADVERTISE, value: "[$(POD_IP)]:7946"}
{{- end }}
{{- if and (or (include "subak.auto" .) (not .Values.persistence.enabled)) (not (hasKey (default dict .Values.config.usage) "hand_over")) }}
# The data directory ends with the pod.
- {name: SUBAK_USAGE_HAND_OVER, value: "true"}
{{- end }}
{{- with .Values.extraEnv }}{{ toYaml . | nindent 0 }}{{ end }}
{{- end }}

{{- define "subak.mounts" -}}
- {name: config, mountPath: /etc/subak, readOnly: true}
- {name: secret, mountPath: /etc/subak-secret, readOnly: true}
{{- if include "subak.annotated" . }}
- {name: pod, mountPath: /etc/subak-pod, readOnly: true}
{{- else if include "subak.witness" . }}
- {name: subak-account, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
{{- end }}
- {name: state, mountPath: /var/lib/subak}
{{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 0 }}{{ end }}
{{- end }}

{{/* All volumes but "state". */}}
{{- define "subak.volumes" -}}
- name: config
  configMap: {name: {{ include "subak.name" . }}}
- name: secret
  secret: {secretName: {{ include "subak.secret" . | quote }}, defaultMode: 288} # 0440
{{- if include "subak.annotated" . }}
# Annotate the first pods by kubectl. In this template the annotation would be unsafe.
- name: pod
  downwardAPI:
    items:
      - {path: bootstrap, fieldRef: {fieldPath: "metadata.annotations['subak.io/bootstrap']"}}
{{- else if include "subak.witness" . }}
# What automountServiceAccountToken would give, but to the Subak container only.
- name: subak-account
  projected:
    sources:
      - serviceAccountToken: {path: token}
      - configMap: {name: kube-root-ca.crt, items: [{key: ca.crt, path: ca.crt}]}
      - downwardAPI: {items: [{path: namespace, fieldRef: {fieldPath: metadata.namespace}}]}
{{- end }}
{{- with .Values.extraVolumes }}{{ toYaml . | nindent 0 }}{{ end }}
{{- end }}
