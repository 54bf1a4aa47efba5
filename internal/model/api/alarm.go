package api

import (
	"slices"

	"github.com/subak-io/subak/internal/base/fault"
)

// Alarm is a problem that needs an operator.
type Alarm struct {
	Kind AlarmKind `json:"kind"`
	// Peer is the node concerned; empty means this node.
	Peer string `json:"peer,omitempty"`
	// Words describes the problem, the node's reaction and the fix.
	Words string `json:"words"`
	// Fault has the parts of Words.
	Fault fault.Fault `json:"-"`
	// MayBeNormal is set if a healthy cluster has the same symptom. The log then has one warning, and no errors.
	MayBeNormal bool `json:"-"`
	// The remaining fields are set for the alarm unreachable. Side lists this node and the members that it
	// reaches, and Unreachable those that it does not reach.
	Side        []string `json:"side,omitempty"`
	Unreachable []string `json:"unreachable,omitempty"`
	// Losses has the IDs of the open losses that end when the unreachable members return.
	Losses []string `json:"losses,omitempty"`
}

// NewAlarm returns the alarm for a fault of this node.
func NewAlarm(kind AlarmKind, f fault.Fault) Alarm { return PeerAlarm(kind, "", f) }

// PeerAlarm returns the alarm for a fault of a peer.
func PeerAlarm(kind AlarmKind, peer string, f fault.Fault) Alarm {
	return Alarm{Kind: kind, Peer: peer, Words: f.String(), Fault: f}
}

// Also separates the faults of one alarm.
const Also = ". Also, "

// AlarmOf combines faults into a single alarm. It ignores zero faults, and returns nil if there is no other.
func AlarmOf(kind AlarmKind, faults ...fault.Fault) []Alarm {
	faults = slices.DeleteFunc(slices.Clone(faults), fault.Fault.IsZero)
	if len(faults) == 0 {
		return nil
	}
	return []Alarm{NewAlarm(kind, fault.Join(Also, faults))}
}

// AlarmKind is a stable identifier that scripts and alerts may rely on.
type AlarmKind string

// The kinds of alarm.
const (
	AlarmDuplicateNode AlarmKind = "twin"   // another process uses this node's name
	AlarmClock         AlarmKind = "clock"  // a peer's clock drifts by more than protocol.eps, or is over a minute off
	AlarmDisk          AlarmKind = "disk"   // the durable state cannot be saved
	AlarmStaleState    AlarmKind = "memory" // the persisted state was an outdated copy

	AlarmUnreachable AlarmKind = "unreachable" // members are down or cut off
	AlarmUnstable    AlarmKind = "unstable"    // a member keeps being lost and returning
	AlarmNetwork     AlarmKind = "network"     // a firewall blocks gossip, or the node's gossip address is wrong

	AlarmDescriptors AlarmKind = "descriptors" // the process cannot open more files or connections
	AlarmAccessLog   AlarmKind = "access-log"  // the output of the access log blocks
	AlarmBound       AlarmKind = "bound"       // a fixed bound of the node leaves requests within their limit unserved

	AlarmRule     AlarmKind = "rule"     // a rule charges a budget or class that is not in force
	AlarmSnippet  AlarmKind = "snippet"  // a proxy's files should be generated again
	AlarmUnbooked AlarmKind = "unbooked" // a gateway reports costs after the response, but costs_afterwards is not set
	AlarmApart    AlarmKind = "apart"    // replicas of subak ratelimit are not connected, so each may allow the entire limit

	AlarmTeamKeys    AlarmKind = "team-keys"    // a listener's key file cannot be read, or has ignored lines or weak keys
	AlarmFilesDiffer AlarmKind = "files-differ" // the team files, prices or files of keys persistently differ between nodes

	AlarmDropped AlarmKind = "dropped" // an accepted change lost against a concurrent one
	AlarmPin     AlarmKind = "pin"     // a merge has kept a pin that an operator may have ended

	AlarmSplit     AlarmKind = "split"     // a second cluster uses the same name and gossip key
	AlarmMerged    AlarmKind = "merged"    // the node has joined a second cluster, which has other limits
	AlarmRegrouped AlarmKind = "regrouped" // nodes continued without a majority, and another group may have done so too
	AlarmWitness   AlarmKind = "witness"   // requests to the Kubernetes API (the witness) fail
)

// Clock gives bounds on the drift of a peer's clock relative to this node's, over the last few
// minutes.
type Clock struct {
	LowPPM  int64  `json:"low_ppm"` // the peer's clock gains at least this many microseconds per second
	HighPPM int64  `json:"high_ppm"`
	Verdict string `json:"verdict"` // within, fast, slow
}
