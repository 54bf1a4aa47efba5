package api

// The alarms of key limits.
const (
	AlarmKeyTable    AlarmKind = "key-table"    // the table of counts is full
	AlarmKeyMinority AlarmKind = "key-minority" // this node hears less than half of the members, and cuts the limits
	AlarmKeyStrict   AlarmKind = "key-strict"   // no majority confirms the counts of strict limits
	AlarmKeyEntry    AlarmKind = "key-entry"    // an entry in keys names a team that does not exist
	AlarmKeyDisk     AlarmKind = "key-disk"     // the counts or the overrides cannot be saved
)

// AlarmUntrustedProxy says that all clients of a proxy count as one, because its X-Forwarded-For is ignored.
const AlarmUntrustedProxy AlarmKind = "untrusted-proxy"

// KeyCounter is how this node counts key limits.
type KeyCounter struct {
	// State is joining while the node collects its counts, serving, leaving while it hands them over,
	// or guest if it is the home of no key.
	State string `json:"state"`
	// Live is how many of the Members answer, this node included.
	Live    int `json:"live"`
	Members int `json:"members"`
	// Minority says that the limits are cut to the fraction of the members that are live.
	Minority bool `json:"minority"`
	// StrictServes says that a majority can confirm the counts of strict limits.
	StrictServes bool `json:"strict_serves"`
	// Counts and StrictCounts are the use of the two tables, copies included. Each takes Most.
	Counts       int `json:"counts"`
	StrictCounts int `json:"strict_counts"`
	Most         int `json:"most"`
	Bytes        int `json:"bytes"` // of both
	// Evicted is how many counts a full table gave up, and Uncounted how many found no room.
	Evicted   int64           `json:"evicted"`
	Uncounted int64           `json:"uncounted"`
	Limits    []KeyLimitCount `json:"limits"`
}

// KeyLimitCount is what one key limit has decided at this node since its start.
type KeyLimitCount struct {
	Name    string `json:"name"`
	Default string `json:"default"` // what a key without a plan may use
	Strict  bool   `json:"strict,omitempty"`
	Shadow  bool   `json:"shadow,omitempty"`
	// Requests are by result: admitted, refused, blocked, no-majority, table-full or shadowed.
	Requests map[string]int64 `json:"requests"`
	// UnknownPlans is how many of them named a plan that the limit does not have, and so got the
	// default. UnknownPlanNames has the latest five names, cut to 32 bytes.
	UnknownPlans     int64    `json:"unknown_plans,omitempty"`
	UnknownPlanNames []string `json:"unknown_plan_names,omitempty"`
}

// NotAdmitted returns the requests that the limit refused, or would have but for shadow mode.
func (c *KeyLimitCount) NotAdmitted() (n int64) {
	for _, requests := range c.Requests {
		n += requests
	}
	return n - c.Requests["admitted"]
}
