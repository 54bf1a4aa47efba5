{{- include "subak.check" . }}
{{- $name := include "subak.name" . }}
{{- $auto := include "subak.auto" . }}
{{- $witness := include "subak.witness" . }}
{{- $annotated := include "subak.annotated" . }}
{{- $pop := .Values.pop -}}
apiVersion: apps/v1
kind: {{ if $auto }}Deployment{{ else }}StatefulSet{{ end }}
{{ include "subak.metadata" (list . "") }}
spec:
  {{- if not (.Values.autoscaling).enabled }}
  replicas: {{ if $pop.name }}1{{ else }}{{ int .Values.replicas }}{{ end }}
  {{- end }}
  {{- if $auto }}
  # A new pod joins before an old one leaves.
  strategy:
    rollingUpdate: {maxUnavailable: 0}
  {{- else }}
  serviceName: {{ $name }}-peers
  # A node needs its peers to become ready, so an ordered start would never finish.
  podManagementPolicy: Parallel
  {{- end }}
  selector:
    matchLabels:
      {{- include "subak.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "subak.selector" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      annotations:
        subak.io/restart-hash: {{ include "subak.restartHash" . | quote }}
        {{- if and .Values.extraContainers (not (hasKey .Values.podAnnotations "kubectl.kubernetes.io/default-container")) }}
        kubectl.kubernetes.io/default-container: subak
        {{- end }}
        {{- include "subak.optional" (list 8 .Values.podAnnotations) }}
    spec:
      {{- include "subak.pod" . | nindent 6 }}
      {{- if and $witness (not .Values.serviceAccountName) }}
      serviceAccountName: {{ include "subak.account" . }}
      {{- end }}
      automountServiceAccountToken: {{ not (empty .Values.serviceAccountName) }}
      # After the preStop delay, draining takes up to node.drain and leaving a few seconds more.
      terminationGracePeriodSeconds: {{ include "subak.grace" . }}
      {{- include "subak.optional" (list 6 (pick .Values "affinity" "topologySpreadConstraints")) }}
      {{- if not (or .Values.topologySpreadConstraints $pop.name) }}
      topologySpreadConstraints:
        {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
        - topologyKey: {{ . }}
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "subak.selector" $ | nindent 14 }}
        {{- end }}
      {{- end }}
      {{- with .Values.extraContainers }}
      containers:
        {{- toYaml . | nindent 8 }}
      # A native sidecar: it starts before those containers, and stops after them.
      initContainers:
      {{- else }}
      containers:
      {{- end }}
        - name: subak
          {{- if .Values.extraContainers }}
          restartPolicy: Always
          # Not /readyz: a node that waits for its peers must not be restarted.
          startupProbe:
            httpGet: {path: /healthz, port: admin}
            periodSeconds: 1
            timeoutSeconds: 3
            failureThreshold: 60
          {{- end }}
          {{- include "subak.container" . | nindent 10 }}
          args: [run, --watch{{ if $annotated }}, --bootstrap-file=/etc/subak-pod/bootstrap{{ end }}]
          env:
            - {name: SUBAK_CONFIG, value: /etc/subak/subak.yaml}
            # For commands run by kubectl exec.
            - {name: SUBAK_TOKEN_FILE, value: /etc/subak-secret/admin-token}
            {{- if eq (include "subak.scrapeToken" .) "read-token" }}
            # Not in the file, which pods of an older release read too.
            - {name: SUBAK_ADMIN_READ_TOKEN_FILE, value: /etc/subak-secret/read-token}
            {{- end }}
            {{- if $pop.name }}
            - {name: SUBAK_NODE, value: {{ quote $pop.name }}}
            - {name: HOST_IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
            - {name: SUBAK_GOSSIP_ADVERTISE, value: "[{{ $pop.advertise | default "$(HOST_IP)" }}]:{{ int $pop.port }}"}
            {{- else }}
            - {name: SUBAK_NODE, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: SUBAK_GOSSIP_ADVERTISE, value: "[$(POD_IP)]:7946"}
            {{- end }}
            {{- if and (or $auto (not .Values.persistence.enabled)) (not (hasKey (default dict .Values.config.usage) "hand_over")) }}
            # The data directory ends with the pod.
            - {name: SUBAK_USAGE_HAND_OVER, value: "true"}
            {{- end }}
            {{- with .Values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          # Listeners are not listed, so that adding one restarts no pod.
          ports:
            - {name: admin, containerPort: 7947}
            {{- if and $pop.name (eq $pop.expose "HostPort") }}
            {{- range list "TCP" "UDP" }}
            - {name: {{ lower . }}-gossip, protocol: {{ . }}, containerPort: 7946, hostPort: {{ int $pop.port }}}
            {{- end }}
            {{- end }}
          readinessProbe:
            httpGet: {path: /readyz, port: admin}
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 2
          # It does not depend on peers, so a partition restarts no pod.
          livenessProbe:
            httpGet: {path: /healthz, port: admin}
            periodSeconds: 10
            timeoutSeconds: 3
          {{- with int .Values.shutdownDelaySeconds }}
          lifecycle:
            preStop: {sleep: {seconds: {{ . }}}}
          {{- end }}
          volumeMounts:
            - {name: config, mountPath: /etc/subak, readOnly: true}
            - {name: secret, mountPath: /etc/subak-secret, readOnly: true}
            {{- if $annotated }}
            - {name: pod, mountPath: /etc/subak-pod, readOnly: true}
            {{- else if $witness }}
            - {name: subak-account, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
            {{- end }}
            - {name: state, mountPath: /var/lib/subak}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - name: config
          configMap: {name: {{ $name }}}
        - name: secret
          secret: {secretName: {{ include "subak.secret" . | quote }}, defaultMode: 288} # 0440
        {{- if $annotated }}
        # Annotate the first pods by kubectl. In this template the annotation would be unsafe.
        - name: pod
          downwardAPI:
            items:
              - {path: bootstrap, fieldRef: {fieldPath: "metadata.annotations['subak.io/bootstrap']"}}
        {{- else if $witness }}
        # What automountServiceAccountToken would give, but to the Subak container only.
        - name: subak-account
          projected:
            sources:
              - serviceAccountToken: {path: token}
              - configMap: {name: kube-root-ca.crt, items: [{key: ca.crt, path: ca.crt}]}
              - downwardAPI: {items: [{path: namespace, fieldRef: {fieldPath: metadata.namespace}}]}
        {{- end }}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  {{- if or $auto (not .Values.persistence.enabled) }}
        - {name: state, emptyDir: {}}
  {{- else }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: state}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: {{ quote .Values.persistence.size }}}}
        {{- include "subak.optional" (list 8 (dict "storageClassName" .Values.persistence.storageClass)) }}
  {{- end }}
