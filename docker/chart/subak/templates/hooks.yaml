{{- /*
A PoP only checks its file: its values may be older than what the other PoPs have put
into force, and upgrading one PoP must not undo that.
*/}}
{{- $steps := dict "check" "pre-install" "shrink" "pre-upgrade,pre-rollback" "apply" "post-upgrade,post-rollback" }}
{{- if include "subak.auto" . }}{{ $steps = dict "check" "pre-install,pre-upgrade" "apply" $steps.apply }}{{ end }}
{{- if .Values.pop.name }}{{ $steps = dict "check" "pre-install,pre-upgrade" }}{{ end }}
{{- if and (include "subak.auto" .) (not (.Values.autoscaling).enabled) (eq (int .Values.replicas) 0) }}
  {{- /* No pod could answer. The upgrade that scales up again applies the file. */}}
  {{- $_ := unset $steps "apply" }}
{{- end }}
{{- range $step, $events := ternary $steps dict .Values.hooks.enabled }}
---
apiVersion: batch/v1
kind: Job
{{ include "subak.metadata" (list $ (print "-" $step)) }}
  annotations:
    helm.sh/hook: {{ $events }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      labels:
        {{- include "subak.release" $ | nindent 8 }}
        app.kubernetes.io/component: hook
      annotations:
        {{- include "subak.optional" (list 8 $.Values.hooks.podAnnotations) }}
        # The ConfigMap still has the old file when a pre-upgrade hook runs.
        subak.io/config: |
          {{- include "subak.config" $ | nindent 10 }}
    spec:
      {{- include "subak.pod" $ | nindent 6 }}
      automountServiceAccountToken: false
      restartPolicy: Never
      containers:
        - name: subak
          {{- include "subak.container" $ | nindent 10 }}
          args:
            - chart-hook
            - {{ $step }}
            - /etc/subak/subak.yaml
            - --admin={{ include "subak.name" $ }}-admin:7947
            - --wait-max={{ $.Values.hooks.timeout }}
          {{- $references := contains "${env:" (include "subak.config" $) }}
          {{- $reads := eq (include "subak.scrapeToken" $) "read-token" }}
          {{- if or $references $reads }}
          env:
          {{- end }}
          {{- if $reads }}
            - {name: SUBAK_ADMIN_READ_TOKEN_FILE, value: /etc/subak-secret/read-token}
          {{- end }}
          {{- if $references }}
            # What the references in the file may need.
            - {name: SUBAK_NODE, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            {{- with $.Values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          {{- end }}
          {{- $files := contains "${file:" (include "subak.config" $) }}
          volumeMounts:
            - {name: config, mountPath: /etc/subak, readOnly: true}
            - {name: secret, mountPath: /etc/subak-secret, readOnly: true}
            {{- with and $files $.Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - name: config
          downwardAPI:
            items:
              - {path: subak.yaml, fieldRef: {fieldPath: "metadata.annotations['subak.io/config']"}}
        # Optional, so that a missing Secret is reported at once and not as a timeout.
        - name: secret
          secret: {secretName: {{ include "subak.secret" $ | quote }}, optional: true, defaultMode: 288}
        {{- with and $files $.Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
{{- end }}
