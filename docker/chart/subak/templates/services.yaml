apiVersion: v1
kind: Service
{{ include "subak.metadata" (list . "-peers") }}
    app.kubernetes.io/component: peers
spec:
  clusterIP: None
  # Nodes must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "subak.selector" . | nindent 4 }}
  ports:
    - {name: tcp-gossip, port: 7946, protocol: TCP, appProtocol: tcp}
    - {name: udp-gossip, port: 7946, protocol: UDP}
    # The admin port serves both HTTP and TLS, so a service mesh must not parse it.
    - {name: http-admin, port: 7947, appProtocol: tcp}
---
apiVersion: v1
kind: Service
{{ include "subak.metadata" (list . "-admin") }}
spec:
  selector:
    {{- include "subak.selector" . | nindent 4 }}
  ports:
    - {name: http-admin, port: 7947, appProtocol: tcp}
{{- with include "subak.ports" . }}
---
apiVersion: v1
kind: Service
{{ include "subak.metadata" (list $ "") }}
  {{- include "subak.optional" (list 2 (pick $.Values.service "annotations")) }}
spec:
  {{- include "subak.optional" (list 2 (pick $.Values.service "type" "externalTrafficPolicy")) }}
  selector:
    {{- include "subak.selector" $ | nindent 4 }}
  ports:
    {{- nindent 4 . }}
{{- end }}
{{- with include "subak.limitAPIPort" . }}
---
# Separate from the Service for clients, which may be a public load balancer.
apiVersion: v1
kind: Service
{{ include "subak.metadata" (list $ "-limit-api") }}
spec:
  selector:
    {{- include "subak.selector" $ | nindent 4 }}
  ports:
    - {name: {{ ternary "http" "tls" (empty ($.Values.config.limit_api.tls).cert_file) }}-limit-api, port: {{ . }}}
{{- end }}
{{- $pop := .Values.pop }}
{{- if and $pop.name (ne $pop.expose "HostPort") }}
{{- $split := and $pop.splitProtocols (eq $pop.expose "LoadBalancer") }}
{{- range $suffix, $protocols := ternary (dict "-gossip-tcp" (list "TCP") "-gossip-udp" (list "UDP")) (dict "-gossip" (list "TCP" "UDP")) $split }}
---
apiVersion: v1
kind: Service
{{ include "subak.metadata" (list $ $suffix) }}
  {{- include "subak.optional" (list 2 (pick $pop "annotations")) }}
spec:
  type: {{ $pop.expose }}
  {{- include "subak.optional" (list 2 (pick $pop "loadBalancerClass" "loadBalancerSourceRanges")) }}
  # The node becomes ready only after the other PoPs have reached it.
  publishNotReadyAddresses: true
  selector:
    {{- include "subak.selector" $ | nindent 4 }}
  ports:
    {{- range $protocols }}
    - {name: {{ lower . }}-gossip, protocol: {{ . }}, port: {{ int $pop.port }}, targetPort: 7946
      {{- if eq $pop.expose "NodePort" }}, nodePort: {{ int $pop.port }}{{ end }}}
    {{- end }}
{{- end }}
{{- end }}
