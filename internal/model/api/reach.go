package api

import "context"

// Reach is the result of a node's connectivity test: to its seeds, and from its peers to its
// advertised address. Error fields are empty on success.
type Reach struct {
	Advertised string      `json:"advertised"`
	Seeds      []SeedReach `json:"seeds"`
	Peers      []PeerReach `json:"peers"`
}

// SeedReach is the result for one seed.
type SeedReach struct {
	Seed         string   `json:"seed"`
	Self         bool     `json:"self"` // the seed is this node
	Addresses    []string `json:"addresses"`
	ResolveError string   `json:"resolve_error,omitempty"`
	// UDPError is set if no reply to a ping arrived at the advertised address.
	UDPError  string  `json:"udp_error,omitempty"`
	RTTMillis float64 `json:"rtt_ms"` // round-trip time of the ping; 0 without a reply
	// TCPError says why the gossip state exchange over TCP failed.
	TCPError string `json:"tcp_error,omitempty"`
	Hint     string `json:"hint,omitempty"` // advice on TCPError
}

// PeerReach is the result for a peer that was asked to connect back.
type PeerReach struct {
	Peer    string `json:"peer"`
	Address string `json:"address"`
	UDP     bool   `json:"udp"` // the peer's datagram arrived
	TCP     bool   `json:"tcp"` // the peer's connection arrived
	Error   string `json:"error,omitempty"`
}

// Reach runs a connectivity test on the node. It takes up to eleven seconds, so the client's
// timeout must be longer.
func (c *Client) Reach(ctx context.Context) (Reach, error) {
	return post[Reach](ctx, c, "/v1/reach", struct{}{})
}
