## Subak does not start until you edit this file.
##
## For a single node, replace it with the output of: subak config example --short
## For a cluster, uncomment the settings below and fill in your own values. All nodes use
## the same file; each node's name goes into subak.env.
##
## Every field:  subak config example
## Check:        sudo subak config check /etc/subak/subak.yaml
## First start:  see install.md in /usr/share/doc/subak

#cluster:
#  name: edge
#  data_dir: /var/lib/subak
#gossip:
#  seeds: [ams.example:7946, fra.example:7946]
#  key_file: /etc/subak/gossip.keys   # from subak keygen, the same on all nodes
#nodes:
#  - {name: ams}
#  - {name: fra}
#budgets:
#  - {name: api, limit: 500/s}
#listeners:
#  - name: web
#    listen: 0.0.0.0:8080
#    budget: api
#    backends: [{url: "http://127.0.0.1:9000"}]
