// Package gossip carries opaque packets between the nodes of one cluster, on top of
// hashicorp/memberlist. It does not interpret them: package wire encodes and decodes the packets,
// and package ledger applies their content. The package's Example shows the caller's loop.
//
// Its API may change at any time.
//
// # Model
//
// Every node periodically publishes a row, the packet with its current state. Publish sends it
// directly to every live peer and queues it for relay, so that it also arrives where the direct
// link is broken. Each receiver relays a new packet too, because memberlist never forwards user
// broadcasts. PublishEach sends a separate encoding to each peer, without relay. memberlist's
// push/pull exchanges one blob of state (SetState) when nodes join, and at random intervals later.
//
// Config.Key identifies a packet, so that duplicates are dropped and a newer packet replaces an
// older one in the relay queue. This only saves work: the ledger decides which row is the newest
// (rule "newest-row"). An entry that has not advanced for a few seconds is therefore replaced by
// the publisher's next packet, so one forged packet with a huge sequence number cannot suppress a
// node's rows.
//
// SendExpress is for latency-sensitive packets that a client request waits for. They use the same
// keys and lineage check, but bypass memberlist (express.go). OpenStream is for RPCs and bulk data,
// with the same keys and check (stream.go). Both go through another peer while the direct link is
// broken (express_route.go).
//
// # Admission
//
// The cluster name is memberlist's label, and the key ring encrypts all traffic with AES-256-GCM. A
// node with another label or key cannot communicate with this one. Node metadata and every frame
// also carry Config.Fingerprint, which identifies the lineage (the cluster since its bootstrap). A
// node with another fingerprint is refused as a member, and no rows pass in either direction. It
// does receive the state blob, because memberlist responds to a push/pull before it has identified
// the caller, but it discards the blob because of the fingerprint.
//
// A node that starts without persisted state has no fingerprint yet. It announces 0 and is
// provisional until SetFingerprint. Every peer accepts it as a member, so that it can request the
// lineage, but only unicast packets pass (SendTo, SendReliable); the reader of the inbox must check
// Message.Fingerprint. A provisional node relays nothing, so it cannot bridge two lineages. Only
// greetings (Greet) pass between any two nodes.
//
// Traffic to a member names its receiver, and any other node at that address drops it (named.go). So
// two clusters with one label and key make contact only through their seeds.
//
// # Membership
//
// memberlist never heals a partition once both sides have declared each other dead. So every 5 to
// 10 s a node contacts one address of a random seed, resolving its name again, and one peer that is marked
// dead. Some nodes contact a missing seed every 1 to 2 s. A node also contacts a peer that is marked dead as soon as
// a row arrives from it; the peer then sees that it was declared dead and refutes that.
//
// Membership only decides where to send. Use the rows themselves to determine freshness: a broken
// link between two nodes that both reach a third raises no membership event.
//
// # Loss
//
// Every row's frame carries a per-peer counter, because the packets' own sequence numbers may jump.
// Gaps in the last 128 counters estimate the loss from that peer. Half the fraction of the last 32
// pings that got no response is a second estimate. An outage that has ended is part of neither. A peer becomes "lossy" when either reaches 5 %,
// until both are under 3 %. Changed rows are sent to lossy peers again after 25 ms. These copies
// are marked and not counted, or they would hide the loss.
//
// # Files
//
// gossip.go connects the components of a node, and starts and stops them. rows.go publishes and
// relays rows, send.go sends frames (frame.go), and delegate.go receives them. membership.go
// announces the node, peers.go lists its peers, and joiner.go and replaced.go repair the membership.
// keys.go rotates keys, and ping.go and reach.go test the paths to peers. network.go opens the
// network layer: transport.go, sockets.go and shortcut.go.
//
// # Units and bounds
//
// Packets are at most MaxPacket bytes, the state blob at most MaxState. The inbox, the relay queue,
// the duplicate table, the peer table, re-sends and streams in flight are all bounded; overflow is
// dropped and counted. Whatever waits for a peer is bounded for each peer (slots.go), so one that has
// vanished or stalls cannot use up what the others need.
//
// # Concurrency
//
// All methods of Gossip are safe for concurrent use. Nothing in a memberlist callback blocks.
// Publish sends from the caller's goroutine, so the row has been sent when it returns.
package gossip
