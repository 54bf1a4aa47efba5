package api

import "github.com/subak-io/subak/internal/keylimit/policy"

// The alarms of key limits.
const (
	AlarmKeyTable    AlarmKind = "key-table"    // the table of counts is full
	AlarmKeyMinority AlarmKind = "key-minority" // this node and its live peers have less than half of each limit
	AlarmKeyDeadline AlarmKind = "key-deadline" // callers wait for less than the round trip to the keys' owners
	AlarmKeyStrict   AlarmKind = "key-strict"   // no majority confirms the counts of strict limits
	AlarmKeyEntry    AlarmKind = "key-entry"    // a key limit's keys setting names a team that does not exist
	AlarmKeyDisk     AlarmKind = "key-disk"     // the counts or the overrides cannot be saved
	AlarmKeysFile    AlarmKind = "keys-file"    // a key limit's keys_file is not usable, or has bad lines
)

// AlarmUntrustedProxy means that all clients behind a proxy count as one client, because the
// proxy's X-Forwarded-For is ignored.
const AlarmUntrustedProxy AlarmKind = "untrusted-proxy"

// KeyCounter is the state of this node's counting for key limits.
type KeyCounter struct {
	// State is joining while the node fetches its counts, serving, leaving while it hands them
	// over, or guest if it owns no keys.
	State string `json:"state"`
	// Demoted is true if the node is serving, but the other nodes count its keys because it is fenced, or because they cannot rely on it.
	Demoted bool `json:"demoted,omitempty"`
	// Live is how many of the Members respond, including this node.
	Live    int `json:"live"`
	Members int `json:"members"`
	// Minority is true if this node and its live peers have less than half of each conserved limit.
	Minority bool `json:"minority"`
	// StrictServes is true if a majority is available to confirm the counts of strict limits.
	StrictServes bool `json:"strict_serves"`
	// Conserved is present once the conserved limits have lacked some members' parts for a few seconds.
	Conserved *IdleParts `json:"conserved,omitempty"`
	// RecentlyLost names the members that have been out of reach within the last 10 s, without having stopped.
	RecentlyLost []string `json:"recently_lost,omitempty"`
	// Lapses has the peers that were lost or demoted, and have had a lapse within the last minute.
	Lapses map[string]Lapses `json:"lapses,omitempty"`
	// Counts and StrictCounts are the entries in the ordinary and the strict table, including
	// replicas. Most is each table's capacity.
	Counts       int `json:"counts"`
	StrictCounts int `json:"strict_counts"`
	Most         int `json:"most"`
	Bytes        int `json:"bytes"` // memory used by both tables
	// Evicted is how many counts a full table evicted, and Uncounted how many could not be stored.
	Evicted   int64           `json:"evicted"`
	Uncounted int64           `json:"uncounted"`
	Limits    []KeyLimitCount `json:"limits"`
	// Cluster has the totals over all nodes. Only subak status adds it, from /v1/keys/traffic.
	Cluster *KeyTraffic `json:"cluster,omitempty"`
}

// Lapses describes the times that a peer was lost or late, each less than a minute after the one before.
type Lapses struct {
	Count int `json:"count"`
	// Demoted is true if the peer owns no keys because of them.
	Demoted bool `json:"demoted,omitempty"`
}

// IdleParts describes the part of each conserved limit that a node and its live peers cannot use.
type IdleParts struct {
	Limits []string `json:"limits"`
	// Part is a fraction of what each key had left, up to 1.
	Part  float64  `json:"part"`
	Nodes []string `json:"nodes"` // the members that it belongs to
	// Remedy returns the part if those nodes are permanently gone.
	Remedy Remedy `json:"if_gone,omitzero"`
}

// KeyLimitCount holds one key limit's decisions at this node since it started.
type KeyLimitCount struct {
	Name      string `json:"name"`
	Default   string `json:"default"`         // what a key without a plan may use
	Terms     string `json:"terms,omitempty"` // the key, and the amounts of all plans and keys
	Strict    bool   `json:"strict,omitempty"`
	Conserved bool   `json:"conserved,omitempty"`
	Shadow    bool   `json:"shadow,omitempty"`
	// Requests counts requests by result: admitted, refused, blocked, no-majority, table-full or
	// shadowed.
	Requests map[string]int64 `json:"requests"`
	// Queued counts the requests that had to wait for the limit, whatever their result.
	Queued int64 `json:"queued,omitempty"`
	// Classes lists the classes that share each key's token bucket, in order of priority.
	Classes []KeyClass `json:"classes,omitempty"`
	// UnknownPlans counts requests that named an unknown plan and so got the default limit.
	// UnknownPlanNames holds the last five such names, truncated to 32 bytes.
	UnknownPlans     int64    `json:"unknown_plans,omitempty"`
	UnknownPlanNames []string `json:"unknown_plan_names,omitempty"`
	// File describes the limit's keys_file, if it has one at this node.
	File *KeysFile `json:"keys_file,omitempty"`
}

// KeysFile describes the version of a keys_file that is in force.
type KeysFile struct {
	Keys    int `json:"keys"`
	Skipped int `json:"skipped"` // bad lines
}

// KeyClass is a class of a key limit.
type KeyClass struct {
	Name string `json:"name"`
	// ReservePercent is the part of each key's limit that is guaranteed to the class.
	ReservePercent float64 `json:"reserve_percent"`
	// Requests is as in the limit. Only the status has it.
	Requests map[string]int64 `json:"requests,omitempty"`
}

// KeyClassesOf returns the classes of a limit, without their requests.
func KeyClassesOf(l *policy.Limit) (classes []KeyClass) {
	for _, c := range l.Classes {
		classes = append(classes, KeyClass{Name: c.Name, ReservePercent: float64(c.Reserve) * 100 / policy.Whole})
	}
	return classes
}

// NotAdmitted returns the requests that the limit refused, or would have but for shadow mode.
func (c *KeyLimitCount) NotAdmitted() int64 { return notAdmitted(c.Requests) }

// NotAdmitted is like that of the limit.
func (c *KeyClass) NotAdmitted() int64 { return notAdmitted(c.Requests) }

func notAdmitted(byResult map[string]int64) (n int64) {
	for _, requests := range byResult {
		n += requests
	}
	return n - byResult["admitted"]
}
