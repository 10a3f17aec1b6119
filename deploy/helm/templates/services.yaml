{{- if .Values.groups -}}
# The endpoint of clients: every pod that has a proxy, in either form.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "tandem.labels" (dict "root" . "component" "proxy") | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- if and .Values.rights.openTo (eq .Values.service.type "LoadBalancer") }}
  loadBalancerSourceRanges: {{ toJson .Values.rights.openTo }}
  {{- end }}
  selector:
    app.kubernetes.io/name: tandem
    app.kubernetes.io/instance: {{ quote .Release.Name }}
    tandem/proxy: "true"
  ports:
    - {name: clients, port: {{ .Values.service.port }}, targetPort: clients}
    {{- range include "tandem.classicPorts" . | fromYaml }}
    - {name: classic-{{ . }}, port: {{ . }}, targetPort: classic-{{ . }}}
    {{- else }}
    - {name: vip, port: {{ sub .Values.service.port 2 }}, targetPort: vip}
    {{- end }}
    {{- range include "tandem.vipPorts" . | fromYaml }}
    - {name: vip-{{ . }}, port: {{ . }}, targetPort: vip-{{ . }}}
    {{- end }}
---
{{- end }}
# The names of the nodes.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-nodes
  labels: {{- include "tandem.labels" (dict "root" . "component" "node") | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # nodes must find each other to become ready
  selector: {{- include "tandem.selector" (dict "root" . "component" "node") | nindent 4 }}
  ports:
    - {name: storage, port: 10911}
    - {name: replication, port: 10912}
    - {name: configsync, port: 10921}
    {{- if .Values.ledger.nodes }}
    - {name: ledger, port: 20911}
    {{- end }}
