{{- if include "subak.witness" . }}
{{- $selector := list }}
{{- range $label, $value := include "subak.selector" . | fromYaml }}{{ $selector = append $selector (print $label "=" $value) }}{{ end }}
{{- $live := lookup "v1" "ConfigMap" .Release.Namespace (include "subak.witnessName" .) }}
{{- $expected := dig "data" "expected" "" $live }}
{{- if dig "binaryData" "manifest" "" $live }}
  {{- $expected = pick ($live.binaryData.manifest | b64dec | fromJson) "version" "since" "until" | toJson }}
{{- else if dig "binaryData" "record" "" $live }}
  {{- $expected = default "{}" $expected }}
{{- end -}}
# The pods keep their record in binaryData, which only an upgrade that replaces objects touches.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "subak.witnessName" . }}
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "subak.release" . | nindent 4 }}
data:
  # It must match every pod that runs a node of this Subak cluster, and no other.
  selector: {{ join "," $selector }}
  {{- with $expected }}
  # The kinds of state that the pods had stored before this upgrade. If it has emptied both objects,
  # as --force-replace does, the next pods report the loss.
  expected: {{ quote . }}
  {{- end }}
---
# The pods keep counts, overrides and bills in its data. Copying that into the release would expose it
# there, and a rollback would bring back an outdated copy.
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "subak.witnessName" . }}
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "subak.release" . | nindent 4 }}
type: Opaque
{{- if not .Values.serviceAccountName }}
---
apiVersion: v1
kind: ServiceAccount
{{ include "subak.metadata" (list . "") }}
automountServiceAccountToken: false
{{- end }}
{{- if dig "create" true (default dict .Values.rbac) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
{{ include "subak.metadata" (list . "") }}
rules:
  - {apiGroups: [""], resources: [configmaps], resourceNames: [{{ include "subak.witnessName" . }}], verbs: [get, patch]}
  - {apiGroups: [""], resources: [secrets], resourceNames: [{{ include "subak.witnessName" . }}], verbs: [get, patch]}
  - {apiGroups: [""], resources: [pods], verbs: [list]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
{{ include "subak.metadata" (list . "") }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ include "subak.name" . }}}
subjects:
  - {kind: ServiceAccount, name: {{ include "subak.account" . | quote }}, namespace: {{ quote .Release.Namespace }}}
{{- end }}
{{- end }}
