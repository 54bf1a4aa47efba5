{{/*
A Job has what the pods have (_pod.tpl), except for what would keep it from starting or ending. It
may run before Helm creates or changes the other objects of the release.
*/}}

{{/*
Takes (list $ KIND NAME), and says what a Job can expect of that Secret or ConfigMap:

  complete    It is as the pods will find it.
  optional    It may be created later. If it exists, it is complete.
  incomplete  It may be created or get more entries later.
*/}}
{{- define "subak.supply" -}}
{{- $root := first . }}
{{- if $root.Chart.IsRoot }}
  {{- /* Argo CD may sync other objects with the chart, and OpenShift creates the Secret that a Service's annotation names. */}}
  {{- $annotated := has (last .) (values (default dict $root.Values.service.annotations)) }}
  {{- if or $annotated (not (include "subak.canLookUp" $root)) }}optional{{ else }}complete{{ end }}
{{- else }}
  {{- $live := lookup "v1" (index . 1) $root.Release.Namespace (last .) }}
  {{- $ofRelease := eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $live) $root.Release.Name }}
  {{- /* An owner, such as an ExternalSecret or a Certificate, may be part of the release. */}}
  {{- if or (not $live) $ofRelease $live.metadata.ownerReferences }}incomplete{{ else }}complete{{ end }}
{{- end }}
{{- end }}

{{/* Not empty if a label or annotation, given as (list KEY VALUE), asks a webhook to add to the pod. */}}
{{- define "subak.injects" -}}
{{ if and (regexMatch `inject|^istio\.io/rev$` (first .)) (not (has (last .) (list "false" "disabled"))) }}true{{ end }}
{{- end }}

{{/*
The pods' labels, by which network and admission policies select. An injected sidecar might never
exit, and the pods' anti-affinity might leave no machine for the Job.
*/}}
{{- define "subak.jobLabels" -}}
{{- $labels := dict }}
{{- range $key, $value := .Values.podLabels }}
  {{- if not (include "subak.injects" (list $key $value)) }}{{ $_ := set $labels $key $value }}{{ end }}
{{- end }}
{{- range ((.Values.affinity).podAntiAffinity).requiredDuringSchedulingIgnoredDuringExecution }}
  {{- range $key, $_ := (.labelSelector).matchLabels }}{{ $_ := unset $labels $key }}{{ end }}
  {{- range (.labelSelector).matchExpressions }}{{ $_ := unset $labels .key }}{{ end }}
{{- end }}
{{- $own := set (include "subak.release" . | fromYaml) "app.kubernetes.io/component" "hook" }}
{{- mergeOverwrite $labels (default dict .Values.hooks.podLabels) $own | toYaml }}
{{- end }}

{{/*
Takes (list $ VOLUME), and returns the Job's volume in its place, and that volume's supply. Secrets
and ConfigMaps are optional, so that a missing one is reported at once and not as a timeout.
*/}}
{{- define "subak.jobVolume" -}}
{{- $root := first . }}
{{- $volume := last . }}
{{- $referenced := false }}
{{- range $root.Values.extraVolumeMounts }}
  {{- if and (eq .name $volume.name) (contains (print "${file:" .mountPath) (include "subak.config" $root)) }}{{ $referenced = true }}{{ end }}
{{- end }}
{{- $supplies := list }}
{{- if eq $volume.name "config" }}
  {{- $item := dict "path" "subak.yaml" "fieldRef" (dict "fieldPath" "metadata.annotations['subak.io/config']") }}
  {{- $volume = dict "name" "config" "downwardAPI" (dict "items" (list $item)) }}
{{- else if and (ne $volume.name "subak-account") (or $referenced (pick $volume "secret" "configMap" "projected" "downwardAPI" "hostPath" "nfs" "image")) }}
  {{- range append (default list ($volume.projected).sources) $volume }}
    {{- range $kind, $source := dict "Secret" .secret "ConfigMap" .configMap }}
      {{- if $source }}
        {{- $_ := set $source "optional" true }}
        {{- $supplies = append $supplies (include "subak.supply" (list $root $kind (or $source.secretName $source.name))) }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- else }}
  {{- /* A pod may hold a claim or a disk exclusively, and a CSI driver may need the pods' identity. */}}
  {{- $volume = dict "name" $volume.name "emptyDir" dict }}
  {{- $supplies = list "incomplete" }}
{{- end }}
{{- $supply := "complete" }}
{{- if or (has "incomplete" $supplies) (and (has "optional" $supplies) $volume.projected) }}
  {{- $supply = "incomplete" }}
{{- else if has "optional" $supplies }}
  {{- $supply = "optional" }}
{{- end }}
{{- dict "volume" $volume "supply" $supply | toYaml }}
{{- end }}

{{/* The Jobs' volumes, mounts and variables, as the fields of one YAML document. */}}
{{- define "subak.jobInputs" -}}
{{- $name := include "subak.name" . }}
{{- $volumes := list (dict "name" "subak-installed" "configMap" (dict "name" $name "optional" true)) }}
{{- $supplies := dict }}
{{- range append (include "subak.volumes" . | fromYamlArray) (dict "name" "state") }}
  {{- $job := include "subak.jobVolume" (list $ .) | fromYaml }}
  {{- $volumes = append $volumes $job.volume }}
  {{- $_ := set $supplies .name $job.supply }}
{{- end }}

{{- $mounts := include "subak.mounts" . | fromYamlArray }}
{{- $paths := dict }}
{{- range $mounts }}{{ $_ := set $paths (clean .mountPath) (get $supplies .name) }}{{ end }}
{{- range $key, $value := merge dict (default dict .Values.podLabels) (default dict .Values.podAnnotations) }}
  {{- /* The webhook may give the pods more files, as Vault's does. */}}
  {{- if include "subak.injects" (list $key $value) }}{{ $_ := set $paths "/" "incomplete" }}{{ end }}
{{- end }}
{{- /* Only the pods get the token of that account. */}}
{{- if .Values.serviceAccountName }}{{ $_ := set $paths "/var/run/secrets" "incomplete" }}{{ end }}
{{- $mounts = append $mounts (dict "name" "subak-installed" "mountPath" "/etc/subak-installed" "readOnly" true) }}

{{- $env := list }}
{{- $variables := list }}
{{- range $variable := include "subak.env" . | fromYamlArray }}
  {{- range $kind, $source := dict "Secret" (.valueFrom).secretKeyRef "ConfigMap" (.valueFrom).configMapKeyRef }}
    {{- if $source }}
      {{- $_ := set $source "optional" true }}
      {{- if ne (include "subak.supply" (list $ $kind $source.name)) "complete" }}{{ $variables = append $variables $variable.name }}{{ end }}
    {{- end }}
  {{- end }}
  {{- /* A Job lacks some of the pods' labels and annotations. */}}
  {{- if contains "[" (dig "valueFrom" "fieldRef" "fieldPath" "" .) }}{{ $variables = append $variables .name }}{{ end }}
  {{- if and (eq .name "SUBAK_NODE") .valueFrom (not (include "subak.auto" $)) }}
    {{- /* The roster does not list the Job, so it reads the file as the first pod does. */}}
    {{- $variable = dict "name" .name "value" (print $name "-0") }}
  {{- end }}
  {{- $env = append $env $variable }}
{{- end }}

{{- /* See chartJob in package cli. */}}
{{- $job := dict "mounts" $paths "optional_variables" $variables "installed_file" "/etc/subak-installed/subak.yaml"
  "peers_service" (print $name "-peers") "ready_service" (print $name "-ready") }}
{{- $env = append $env (dict "name" "CHART_JOB" "value" (toJson $job)) }}
{{- dict "volumes" $volumes "volumeMounts" $mounts "env" $env | toYaml }}
{{- end }}
