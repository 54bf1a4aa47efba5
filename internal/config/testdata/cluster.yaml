cluster: {name: edge one, single: true} # FAULT cluster.single: nodes lists 4 nodes; remove it # FAULT cluster.name: characters that are not allowed in a name; letters
node: {name: ams}
gossip:
  listen: localhost:7946           # FAULT gossip.listen: not an IP address; 127.0.0.1:7946
  advertise: example:99999         # FAULT gossip.advertise: not host:port; ams.example:7946
  seeds: ["a:1", ":7946"]          # FAULT gossip.seeds[1]: not host:port; such as
  keys: ["not base64!"]            # FAULT gossip.keys[0]: not base64; subak keygen
  key_file: /etc/subak/keys        # FAULT gossip.key_file: together with keys; keep one
  profile: wlan                    # FAULT gossip.profile: unknown value "wlan"; did you mean
  tick: 200                        # FAULT gossip.tick: has no unit; 200ms
protocol:
  drift: 2%
  eps: 1%                          # FAULT protocol.eps: too small for clocks that drift by 2%; at least 4.0817%
  guard: 5ms                       # FAULT protocol.guard: does not cover; at least 20ms
admin: {listen: "unix:subak.sock"} # FAULT admin.listen: not an absolute path; unix:/run/subak.sock
log: {level: infos}                # FAULT log.level: unknown value "infos"; did you mean info?
nodes:
  - {name: ams}
  - {name: ams}                    # FAULT nodes[1].name: is the name of nodes[0] too (line 18); own name
  - {weight: 3}                    # FAULT nodes[2].name: is missing; write a name
  - {name: -x, weight: -1}         # FAULT nodes[3].name: characters; letter or digit first # FAULT nodes[3].weight: -1 is not between; from 1
budgets:
  - {name: b, limit: 5/s, classes: [{name: x, reserve: 1/s}, {name: y, reserve: 4/s}]}
