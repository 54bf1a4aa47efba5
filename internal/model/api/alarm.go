package api

// Alarm is a problem that needs an operator.
type Alarm struct {
	Kind AlarmKind `json:"kind"`
	// Peer is the node concerned; empty means this node.
	Peer string `json:"peer,omitempty"`
	// Words say what was seen, what this node does about it, and the fix.
	Words string `json:"words"`
}

// AlarmKind is a stable identifier that scripts and alerts may rely on.
type AlarmKind string

// The kinds of alarm.
const (
	AlarmDuplicateNode AlarmKind = "twin"   // another process uses this node's name
	AlarmClock         AlarmKind = "clock"  // a peer's clock drifts by more than protocol.eps
	AlarmDisk          AlarmKind = "disk"   // the durable state cannot be saved
	AlarmStaleState    AlarmKind = "memory" // the durable state was an old copy

	AlarmDescriptors AlarmKind = "descriptors" // the process cannot open more files or connections

	AlarmUnbooked AlarmKind = "unbooked" // a gateway reports costs afterwards, and costs_afterwards is not set
	AlarmApart    AlarmKind = "apart"    // replicas of subak ratelimit may each allow the whole limit

	AlarmTeamKeys    AlarmKind = "team-keys"    // a listener's key file cannot be read, or has ignored lines or weak keys
	AlarmFilesDiffer AlarmKind = "files-differ" // the nodes' team files or prices keep differing

	AlarmSplit     AlarmKind = "split"     // a second cluster has this name and key
	AlarmRegrouped AlarmKind = "regrouped" // nodes without a majority went on, and may not be the only ones
	AlarmWitness   AlarmKind = "witness"   // requests to the witness fail
)

// Clock bounds the rate of a peer's lease clock relative to this node's, over the last
// few minutes.
type Clock struct {
	LowPPM  int64  `json:"low_ppm"` // the peer gains at least this many microseconds per second
	HighPPM int64  `json:"high_ppm"`
	Verdict string `json:"verdict"` // within, fast, slow
}
