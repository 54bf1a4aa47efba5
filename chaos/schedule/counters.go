package schedule

// seen counts the events of a run. See [chaos.Counters].
type seen struct {
	Published          int64 `must:"row published"`
	Lent               int64 `must:"row with a loan published"`
	Applied            int64 `must:"row applied"`
	Stale              int64 `must:"stale row after a newer one"`
	BelowFloor         int64 `must:"row of a life that is over refused"`
	UnknownEpoch       int64 `must:"row of an unknown epoch"`
	Malformed          int64 `may:"row refused as malformed"`
	OwnHigher          int64 `must:"own name seen higher"`
	Lapsed             int64 `must:"lease lapsed with a loan out"`
	Whole              int64 `must:"sum was the whole budget"`
	Released           int64 `must:"loan released"`
	ReleaseInFlight    int64 `must:"release met loans in flight" not:"no-release"`
	EpochWithLoans     int64 `must:"epoch changed with loans out"`
	Sibling            int64 `must:"epoch refused for a greater one"`
	Activated          int64 `must:"epoch activated"`
	Forced             int64 `must:"activated with a member forced out"`
	ForcedBack         int64 `must:"forced-out name came back"`
	AckWithheld        int64 `must:"acknowledgement withheld while lent over base"`
	ProvedMemory       int64 `must:"proved with memory" not:"no-durable,majority-proof"`
	ProvedAmnesia      int64 `must:"proved without memory" not:"fast-quarantine"`
	RefusedRecovering  int64 `must:"witness refused: without memory itself"`
	RefusedEpoch       int64 `must:"witness refused: at another epoch"`
	QuarantineCut      int64 `must:"quarantine cut short" not:"no-durable"`
	QuarantineFull     int64 `must:"quarantine sat out"`
	Unwritten          int64 `must:"crashed before state was written"`
	Unsent             int64 `must:"crashed before the row left"`
	LentRestart        int64 `must:"crashed with loans out"`
	Fallback           int64 `must:"fallback enforced by a watchdog"`
	Frozen             int64 `must:"frozen with loans"`
	Regress            int64 `must:"started with a lower incarnation" not:"fast-quarantine"`
	Woke               int64 `must:"woke at the very instant"`
	Extra              int64 `must:"wait set beyond both rosters"`
	BudgetAdded        int64 `must:"budget added"`
	BudgetDropped      int64 `must:"budget dropped with loans out"`
	ServedAdded        int64 `must:"added budget served before its activation"`
	ServedScaled       int64 `must:"higher limit served before its activation"`
	QuickRestart       int64 `must:"quick restart" not:"no-durable"`
	ResumedPending     int64 `must:"ceiling resumed under a pending epoch" not:"no-durable"`
	Joined             int64 `must:"base received by activation"`
	Amnesia            int64 `must:"first start claimed wrongly" not:"fast-quarantine"`
	DiskLost           int64 `must:"disk lost" not:"no-durable"`
	ConcurrentEdits    int64 `must:"two operators at once"`
	Unsaved            int64 `must:"row kept back by a full disk" not:"no-durable"`
	UnknownIncarnation int64 `must:"new life not heard, for a full disk" not:"no-durable"`
	Healed             int64 `must:"healed"`
	HealChecked        int64 `must:"healed and served in full"`
	Hung               int64 `must:"hung with loans and was replaced"`
	WitnessLost        int64 `must:"runs: a witness lost its memory after the proof" only:"forced-removal"`
	WitnessLostEarly   int64 `must:"runs: a witness lost its memory during the proof" only:"forced-removal"`
	ForcedRunning      int64 `must:"runs: forced out while its next life serves" only:"forced-removal"`
	ForcedHidden       int64 `must:"runs: forced out, next life unknown to all, acknowledged without memory" only:"forced-removal"`
	AckedHidden        int64 `must:"runs: former life acknowledged, next life unknown to all, acknowledged without memory" only:"forced-removal"`
}

// seenTakeover holds the additional counters of a run with takeover. Each is 0 or 1.
type seenTakeover struct {
	Portion           int64 `must:"runs: a portion in use"`
	PortionLent       int64 `must:"runs: a portion lent on"`
	PortionInChange   int64 `must:"runs: a portion in use during a change"`
	TenureLost        int64 `must:"runs: soft part given up"`
	Retired           int64 `must:"runs: removed after a handover"`
	WholeBaseInChange int64 `must:"runs: handover during a change"`
	HandedOver        int64 `must:"runs: handed over"`
	WholeBase         int64 `must:"runs: a whole base divided"`
	Returned          int64 `must:"runs: a running node's base in use elsewhere"`
	TurnedOn          int64 `must:"runs: takeover turned on"`
	TurnedOff         int64 `must:"runs: takeover turned off"`
}
