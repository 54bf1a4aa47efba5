package timed

// seen counts the events of a run, in addition to the engine's counters. See [chaos.Counters].
type seen struct {
	Lapsed               int64 `must:"leases that ran out in use"`
	LapsedWhilePaused    int64 `must:"leases that ran out in use during a pause"`
	Crashed              int64 `must:"crashes"`
	CrashedWithLoans     int64 `must:"crashes with loans out"`
	DiedInSave           int64 `must:"crashes before the state was written" not:"no-durable"`
	DiedUnsent           int64 `must:"crashes before the row left"`
	DiedHalfSent         int64 `must:"crashes with the row half sent"`
	LostState            int64 `must:"restarts without memory" not:"fast-quarantine"`
	Restored             int64 `must:"restarts with memory" not:"no-durable"`
	Quarantined          int64 `must:"quarantines after a restart"`
	Superseded           int64 `may:"own name seen higher"`
	Paused               int64 `must:"pauses"`
	PausedAfterClockRead int64 `must:"pauses between a reading of the clock and its use"`
	Stalled              int64 `must:"stalls of the loop"`
	TookOver             int64 `must:"watchdogs that gave the base back"`
	OldReading           int64 `must:"requests with a reading from before a pause"`
	OldAdmitted          int64 `must:"of them admitted"`
	NotSaved             int64 `must:"rows held back by a full disk" not:"no-durable"`
	Froze                int64 `must:"kill switches"`
	Left                 int64 `must:"leaves"`
	Poisoned             int64 `must:"poisoned packets"`
	Refused              int64 `must:"packets refused"`
	EdgeUsed             int64 `must:"instants around the end of a lease"`
	ServedAfterWait      int64 `must:"requests of pages served after a wait"`
	Edited               int64 `may:"edits"`
	EditRefused          int64 `may:"edits refused"`
	Forced               int64 `may:"nodes forced out"`
}

// seenRecovery holds the additional counter of a run with recovery periods.
type seenRecovery struct {
	Healed int64 `must:"heals judged"`
}

// seenTakeover holds the additional counters of a run with takeover. Each is 0 or 1.
type seenTakeover struct {
	PortionUsed   int64 `must:"runs: a portion in use"`
	PortionLent   int64 `must:"runs: a portion lent on"`
	SoftGivenUp   int64 `must:"runs: soft part given up"`
	WholeBaseUsed int64 `must:"runs: a whole base divided"`
}

// seenFetching holds the additional counters of a run with fetching.
type seenFetching struct {
	PausedAtGrant    int64 `must:"pauses between a reading of the clock and a deposit"`
	StartedByRate    int64 `must:"starts that size buckets by the rate"`
	Quotas           int64 `must:"quotas of proxies"`
	WholeBursts      int64 `must:"quotas with a whole burst"`
	FetchedWithQuota int64 `must:"grants to a delegating node"`
	GrantedWithQuota int64 `must:"grants by a delegating node"`
	BurstChanged     int64 `must:"epochs with another burst"`
}
