// Package failover has the names on which a proxy's generated files and the nodes agree, for the
// proxy's connections to other nodes than its own. Those go to the gossip port, with a client
// certificate from package authority.
package failover

const (
	// ReadyPath responds with 200 if the node would decide this proxy's requests.
	ReadyPath = "/.subak/ready"
	// KeyParameter begins the last parameter of a check's or a poll's query. Its value is the ID of the
	// authority that has issued the proxy's certificate.
	KeyParameter = "&gossip_key="
	// HoldsParameter is in the query of a check or a question that its proxy sends again if it gets no decision.
	HoldsParameter = "holds"
	// OtherNodesMetadata marks the gRPC calls of an Envoy that can ask other nodes.
	OtherNodesMetadata = "x-subak-other-nodes"
)
