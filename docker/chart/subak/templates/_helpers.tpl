{{- define "subak.name" -}}
{{ .Values.fullnameOverride | default (ternary .Release.Name (print .Release.Name "-subak") (contains "subak" .Release.Name)) }}
{{- end }}

{{- define "subak.secret" -}}
{{ .Values.secretName | default (include "subak.name" .) }}
{{- end }}

{{/* The name includes the namespace, so that two releases stay separate when a pod IP is reused. */}}
{{- define "subak.cluster" -}}
{{- $name := print (include "subak.name" .) "." .Release.Namespace }}
{{- if gt (len $name) 63 }}{{ $name = print (trunc 54 $name) "-" (sha256sum $name | trunc 8) }}{{ end }}
{{- dig "cluster" "name" $name .Values.config }}
{{- end }}

{{- define "subak.release" -}}
app.kubernetes.io/name: subak
app.kubernetes.io/instance: {{ quote .Release.Name }}
{{- end }}

{{- define "subak.selector" -}}
{{ include "subak.release" . }}
app.kubernetes.io/component: node
{{- end }}

{{/* Takes (list $ SUFFIX). The output ends inside labels, so that the caller can add more. */}}
{{- define "subak.metadata" -}}
metadata:
  name: {{ include "subak.name" (first .) }}{{ last . }}
  namespace: {{ quote (first .).Release.Namespace }}
  labels:
    {{- include "subak.release" (first .) | nindent 4 }}
{{- end }}

{{/* Takes (list INDENT DICT) and writes the fields that are not empty. */}}
{{- define "subak.optional" -}}
{{- range $field, $value := last . }}
{{- if $value }}{{ dict $field $value | toYaml | nindent (first $) }}{{ end }}
{{- end }}
{{- end }}

{{/*
Empty under helm template, and so under Argo CD. Otherwise a list is not empty, even before
--create-namespace has acted.
*/}}
{{- define "subak.canLookUp" -}}
{{ if or (lookup "v1" "ConfigMap" .Release.Namespace "kube-root-ca.crt") (lookup "v1" "ConfigMap" .Release.Namespace "") }}true{{ end }}
{{- end }}

{{/* Not empty if the pods join and leave by themselves. */}}
{{- define "subak.auto" -}}
{{ if eq (toString .Values.config.nodes) "auto" }}true{{ end }}
{{- end }}

{{/*
membership.without_majority. Without the field a release keeps a witness that it has, and a
new one gets one. helm template cannot tell new from old, so there the result is always refuse.
*/}}
{{- define "subak.withoutMajority" -}}
{{- $membership := default dict .Values.config.membership }}
{{- $name := include "subak.name" . }}
{{- $namespace := .Release.Namespace }}
{{- if $membership.without_majority }}
  {{- $membership.without_majority }}
{{- else if or .Values.pop.name (.Values.config.gossip).seeds }}
  {{- /* Some nodes may run outside this release, and the witness would not see them. */}}
  {{- "refuse" }}
{{- else if or $membership.founder (regexMatch "^0+[a-z]*$" (toString $membership.remove_after)) }}
  {{- "refuse" }}
{{- else if $old := lookup "v1" "ConfigMap" $namespace $name }}
  {{- dig "data" "subak.yaml" "" $old | fromYaml | dig "membership" "without_majority" "" | eq "witness" | ternary "witness" "refuse" }}
{{- else if lookup "v1" "Service" $namespace (print $name "-peers") }}
  {{- /* Not a new release: somebody has deleted its ConfigMap. */}}
  {{- lookup "v1" "ConfigMap" $namespace (include "subak.witnessName" .) | empty | ternary "refuse" "witness" }}
{{- else }}
  {{- include "subak.canLookUp" . | empty | ternary "refuse" "witness" }}
{{- end }}
{{- end }}

{{/* Not empty if the pods ask the Kubernetes API when they have no majority. */}}
{{- define "subak.witness" -}}
{{ if eq (include "subak.withoutMajority" .) "witness" }}true{{ end }}
{{- end }}

{{/* Not empty if only an annotation starts the cluster. */}}
{{- define "subak.annotated" -}}
{{ if eq (include "subak.withoutMajority" .) "refuse" }}true{{ end }}
{{- end }}

{{/* The nodes derive the same name from cluster.name. */}}
{{- define "subak.witnessName" -}}
{{ regexReplaceAll "[^a-z0-9]" (include "subak.cluster" . | lower) "-" }}-witness
{{- end }}

{{- define "subak.account" -}}
{{ .Values.serviceAccountName | default (include "subak.name" .) }}
{{- end }}

{{/* The seconds of a duration such as 1m30s. */}}
{{- define "subak.seconds" -}}
{{ toDate "2006-01-02Z07" "1970-01-01Z" | dateModify (toString .) | unixEpoch }}
{{- end }}

{{/*
A sidecar begins to drain only when the other containers have ended.
With nodes: auto a stopping pod also waits to be removed from the roster. Killing it earlier
would be a crash.
*/}}
{{- define "subak.grace" -}}
{{- $drain := (.Values.config.node).drain | default "8s" }}
{{- $seconds := add .Values.shutdownDelaySeconds (include "subak.seconds" $drain) 17 }}
{{- if .Values.extraContainers }}
  {{- $seconds = add $seconds (dig "extraContainersGraceSeconds" 30 .Values.AsMap) }}
{{- end }}
{{- if include "subak.auto" . }}
  {{- $config := include "subak.config" . | fromYaml }}
  {{- $term := dig "gossip" "term" "3s" $config }}
  {{- range list $config.membership.wait_for_successor (dig "membership" "remove_after" "10s" $config) $term $term $term $term }}
    {{- $seconds = add $seconds (include "subak.seconds" .) }}
  {{- end }}
{{- end }}
{{- $seconds }}
{{- end }}

{{/* The port of the limit API, if other pods can reach it. */}}
{{- define "subak.limitAPIPort" -}}
{{- with .Values.config.limit_api }}
  {{- if not (regexMatch `^(127\.|\[::1\]|localhost:|unix:)` .listen) }}{{ splitList ":" .listen | last }}{{ end }}
{{- end }}
{{- end }}

{{/* Not empty if the token of the limit API comes from the chart's Secret. */}}
{{- define "subak.limitAPIToken" -}}
{{ if and (include "subak.limitAPIPort" .) (not (.Values.config.limit_api).token_file) }}true{{ end }}
{{- end }}

{{/* The configuration file. */}}
{{- define "subak.config" -}}
{{- $name := include "subak.name" . }}
{{- $bind := ternary "[::]" "0.0.0.0" (eq .Values.bindAddress "::") }}
{{- $config := dict
  "cluster" (dict "name" (include "subak.cluster" .) "data_dir" "/var/lib/subak")
  "gossip" (dict "listen" (print $bind ":7946") "key_file" "/etc/subak-secret/gossip-keys")
  "admin" (dict "listen" (print $bind ":7947") "token_file" "/etc/subak-secret/admin-token") }}
{{- if not .Values.pop.name }}
  {{- $nodes := list }}
  {{- range until (int .Values.replicas) }}{{ $nodes = append $nodes (dict "name" (print $name "-" .)) }}{{ end }}
  {{- $_ := set $config "nodes" $nodes }}
  {{- $_ = set $config.gossip "seeds" (list (print $name "-peers:7946")) }}
  {{- $_ = set $config.gossip "profile" "lan" }}
{{- end }}
{{- if include "subak.auto" . }}
  {{- /* A rollout briefly runs more pods than the autoscaler's maximum. */}}
  {{- $most := max 100 (mul 2 (max .Values.replicas (.Values.autoscaling).maxReplicas)) }}
  {{- $_ := set $config "membership" (dict "wait_for_successor" "30s" "max_nodes" $most) }}
  {{- $_ = unset $config "nodes" }}
{{- end }}
{{- $config = mergeOverwrite $config (deepCopy .Values.config) }}
{{- if include "subak.limitAPIToken" . }}
  {{- $_ := set $config.limit_api "token_file" "/etc/subak-secret/limit-api-token" }}
{{- end }}
{{- $choice := include "subak.withoutMajority" . }}
{{- if ne $choice "refuse" }}
  {{- $membership := set (default dict $config.membership) "without_majority" $choice }}
  {{- /* The value, 10s by default, must be at least three gossip terms. */}}
  {{- $term := dig "gossip" "term" "3s" $config }}
  {{- $least := include "subak.seconds" (repeat 3 (toString $term)) | atoi }}
  {{- if and (ge $least 10) (not $membership.remove_after) }}
    {{- $_ := set $membership "remove_after" (print (add1 $least) "s") }}
  {{- end }}
  {{- $_ := set $config "membership" $membership }}
{{- end }}
{{- /* Helm reads YAML 1.1, in which an unquoted off means false. */}}
{{- range concat (default list $config.listeners) (default list $config.envoy) }}
  {{- $frontend := . }}
  {{- range list "headers" "retry_by" }}
    {{- if eq (get $frontend . | toString) "false" }}{{ $_ := set $frontend . "off" }}{{ end }}
  {{- end }}
{{- end }}
{{- toYaml $config }}
{{- end }}

{{/* A hash of the settings that a node reads only at its start. */}}
{{- define "subak.restartHash" -}}
{{- $config := include "subak.config" . | fromYaml }}
{{- $settings := list (omit $config "nodes" "membership" "budgets" "key_limits" "listeners" "envoy" "limit_api" "log" "access_log") (omit (default dict $config.log) "level") }}
{{- if has ($config.membership).without_majority (list "regroup" "witness") }}
  {{- $settings = append $settings (ternary (pick $config.membership "without_majority") $config.membership (kindIs "string" $config.nodes)) }}
{{- end }}
{{- toJson $settings | sha256sum }}
{{- end }}

{{/* The ServicePorts for clients. Service meshes read the protocol from the name. */}}
{{- define "subak.ports" -}}
{{- $ports := list }}
{{- range $protocol, $frontends := dict "http" .Values.config.listeners "grpc" .Values.config.envoy }}
  {{- range $frontends }}
    {{- if not (regexMatch `^(127\.|\[::1\]|localhost:|unix:)` .listen) }}
      {{- $port := splitList ":" .listen | last | atoi }}
      {{- $prefix := ternary $protocol "tls" (empty (.tls).cert_file) }}
      {{- $ports = append $ports (dict "name" (print $prefix "-" $port) "port" $port) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- with concat $ports .Values.service.extraPorts }}{{ toYaml . }}{{ end }}
{{- end }}

{{/*
A sidecar's containers wait until it can admit their requests. But one of them may supply the files
or the xDS server of an envoy frontend's ratelimit, without which the node is never ready.
*/}}
{{- define "subak.startupPath" -}}
{{- $path := "/readyz" }}
{{- range .Values.config.envoy }}{{ if .ratelimit }}{{ $path = "/healthz" }}{{ end }}{{ end }}
{{- $path }}
{{- end }}
