{{- /*
A PoP only checks its file: its values may be older than what the other PoPs have put
into force, and upgrading one PoP must not undo that.
*/}}
{{- $auto := include "subak.auto" . }}
{{- $steps := dict "check" "pre-install,pre-upgrade" }}
{{- if not (or .Values.pop.name $auto) }}{{ $_ := set $steps "shrink" "pre-upgrade,pre-rollback" }}{{ end }}
{{- /* At zero replicas no pod could answer. The upgrade that scales up again applies the file. */}}
{{- $stopped := and $auto (not (.Values.autoscaling).enabled) (eq (int .Values.replicas) 0) }}
{{- if not (or .Values.pop.name $stopped) }}{{ $_ := set $steps "apply" "post-upgrade,post-rollback" }}{{ end }}
{{- if .Values.hooks.enabled }}
{{- $inputs := include "subak.jobInputs" . | fromYaml }}
{{- with $steps.shrink }}
---
# If the Job cannot reach the pods, this Service's DNS records show whether any of them is ready.
# It is a hook, so that it exists before the Job runs.
apiVersion: v1
kind: Service
{{ include "subak.metadata" (list $ "-ready") }}
  annotations:
    helm.sh/hook: {{ . }}
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  clusterIP: None
  selector:
    {{- include "subak.selector" $ | nindent 4 }}
  ports:
    - {name: http-admin, port: 7947, appProtocol: tcp}
{{- end }}
{{- range $step, $events := $steps }}
{{- $pod := include "subak.pod" $ | fromYaml }}
{{- if and $pod.serviceAccountName (ne $step "apply") (not $.Chart.IsRoot) (include "subak.canLookUp" $) }}
  {{- /* The parent chart may create the account only after this Job. */}}
  {{- if not (lookup "v1" "ServiceAccount" $.Release.Namespace $pod.serviceAccountName) }}{{ $_ := unset $pod "serviceAccountName" }}{{ end }}
{{- end }}
---
apiVersion: batch/v1
kind: Job
{{ include "subak.metadata" (list $ (print "-" $step)) }}
  annotations:
    helm.sh/hook: {{ $events }}
    # The roster changes only after the check has passed.
    helm.sh/hook-weight: {{ ternary "1" "0" (eq $step "shrink") | quote }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      labels:
        {{- include "subak.jobLabels" $ | nindent 8 }}
      annotations:
        {{- include "subak.optional" (list 8 $.Values.hooks.podAnnotations) }}
        # The ConfigMap still has the old file when a pre-upgrade hook runs.
        subak.io/config: |
          {{- include "subak.config" $ | nindent 10 }}
    spec:
      {{- toYaml $pod | nindent 6 }}
      {{- include "subak.optional" (list 6 (dict "affinity" (pick (default dict $.Values.affinity) "nodeAffinity"))) }}
      automountServiceAccountToken: false
      restartPolicy: Never
      # Nothing sets this condition, so a Service that selects podLabels sends no request to the Job.
      readinessGates: [{conditionType: subak.io/serves}]
      containers:
        - name: subak
          {{- include "subak.container" $ | nindent 10 }}
          args:
            - chart-hook
            - {{ $step }}
            - /etc/subak/subak.yaml
            - --admin={{ include "subak.name" $ }}-admin:7947
            - --wait-max={{ $.Values.hooks.timeout }}
          {{- pick $inputs "env" "volumeMounts" | toYaml | nindent 10 }}
      {{- pick $inputs "volumes" | toYaml | nindent 6 }}
{{- end }}
{{- end }}
