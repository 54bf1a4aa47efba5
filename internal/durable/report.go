package durable

import "time"

// report is the periodic message in which a node describes its durable state to its peers. Unknown
// fields are ignored.
type report struct {
	Version int64                 `msgpack:"v"` // version of the sender's manifest
	Loaded  int64                 `msgpack:"l"` // see observation
	Started int64                 `msgpack:"s"`
	Since   int64                 `msgpack:"b"` // see Driver.Since
	Kinds   map[string]kindReport `msgpack:"k"`
	Gaps    uint64                `msgpack:"g"` // digest of the sender's log of gaps
	// Active is true if the sender knows of unexpired data or gaps. The sender then needs reports
	// from its peers, to detect losses.
	Active  bool `msgpack:"a"`
	Leaving bool `msgpack:"x"`
	// Left marks the last reports of a process, which state the result of its handover.
	Left bool `msgpack:"z,omitempty"`
	// Began is when the sending process started.
	Began age `msgpack:"r,omitempty"`
}

type kindReport struct {
	Generation uint64 `msgpack:"g"`
	Until      int64  `msgpack:"u"` // Unix milliseconds, or 0
	CaughtUp   bool   `msgpack:"c"`
	HandedOver bool   `msgpack:"h"`
	Expects    bool   `msgpack:"e,omitempty"` // see tracker.expects
	// The remaining fields are explained in observation.
	Writes   bool   `msgpack:"w,omitempty"`
	Vouches  bool   `msgpack:"y,omitempty"`
	Copied   age    `msgpack:"p,omitempty"`
	Unsaved  age    `msgpack:"n,omitempty"`
	Complete age    `msgpack:"t,omitempty"`
	Origin   int64  `msgpack:"o,omitempty"`
	Holders  int    `msgpack:"m,omitempty"`
	Finished []Copy `msgpack:"f,omitempty"`
}

// age encodes a past time as the milliseconds since then, plus one, so that its meaning does not
// depend on the sender's clock. 0 stands for the zero time.
type age int64

func ageOf(now, t time.Time) age {
	if t.IsZero() {
		return 0
	}
	return age(max(0, now.Sub(t).Milliseconds()) + 1)
}

func (a age) before(now time.Time) time.Time {
	const century = 100 * 365 * 24 * 3600 * 1000
	if a <= 0 {
		return time.Time{}
	}
	return now.Add(-time.Duration(min(a, century)-1) * time.Millisecond)
}

type receivedReport struct {
	*report
	at time.Time
}

// sender is what a node remembers of a peer's process, to tell how long its reports have waited.
type sender struct {
	started int64     // identifies the process
	began   time.Time // its start on the receiver's clock, by its least delayed report
	at      time.Time // its last report
}

// delayOf returns how long a report has waited, for example in the socket of this paused process. A
// report states ages, so that delay makes all its times too late, including the sender's start.
func (t *tracker) delayOf(now time.Time, from string, r *report) (delay time.Duration) {
	const driftDivisor = 1000 // the rates of two clocks differ by less than that
	began := r.Began.before(now)
	if last, ok := t.senders[from]; ok && last.started == r.Started {
		delay = max(0, began.Sub(last.began)-now.Sub(last.at)/driftDivisor)
	}
	t.senders[from] = sender{r.Started, began.Add(-delay), now}
	return delay
}

// observation is the information about one kind of state in one node's report. Its times are on the
// receiver's clock.
type observation struct {
	node string
	Copy
	// loaded is the manifest version that the reporting process found on disk at startup. started
	// is the first manifest version that the process wrote itself. Together they show whether it
	// restarted from an old disk.
	loaded, started int64
	began           time.Time
	holds           bool // the node has or expects facts of the kind, and has caught up
	handedOver      bool
	// writes is true if the process may record facts that have no copy yet. Those that it recorded
	// before copied are at another node too.
	writes bool
	copied time.Time
	// finished lists the latest processes that are known to have handed everything over.
	finished []Copy
	// unsaved is set if the node's previous process ended without saving the facts since that time.
	unsaved time.Time
	// See vouch.go for the remaining fields.
	origin   int64
	complete time.Time
	vouches  bool
	holders  int
}

func (r receivedReport) observation(node, kind string) *observation {
	k, ok := r.Kinds[kind]
	if !ok {
		return nil
	}
	return &observation{
		node: node, Copy: Copy{k.Generation, r.Version}, loaded: r.Loaded, started: r.Started, began: r.Began.before(r.at),
		holds: k.CaughtUp && (k.Until != 0 || k.Expects), handedOver: k.HandedOver,
		writes: k.Writes, copied: k.Copied.before(r.at), unsaved: k.Unsaved.before(r.at), finished: k.Finished,
		origin: k.Origin, complete: k.Complete.before(r.at), vouches: k.Vouches, holders: k.Holders,
	}
}

// continues reports whether the observed node still has the files of the earlier copy c. That
// requires the same generation, and either the same process or a disk that is at least as recent as
// c.
func (s *observation) continues(c Copy) bool {
	return s.Generation == c.Generation && (s.started <= c.Version || s.loaded >= c.Version)
}

// lacksEndOf reports whether the observed node has restarted without the last facts of its earlier
// copy c.
func (s *observation) lacksEndOf(c Copy) bool { return !s.unsaved.IsZero() && c.Version < s.started }

func (t *tracker) report(now time.Time) *report {
	r := &report{
		Version: max(t.version, t.started), Loaded: t.loaded, Started: t.started, Since: t.since, Kinds: map[string]kindReport{},
		Gaps: t.gaps.digest(), Active: t.active(now), Leaving: t.stage != serving, Left: t.stage >= left, Began: ageOf(now, t.began),
	}
	for _, k := range t.kinds {
		x := kindReport{
			Generation: k.generation, CaughtUp: k.progress.Waiting == "", HandedOver: k.handedOver, Expects: t.expects(k),
			Unsaved: ageOf(now, k.inherited), Origin: k.origin, Complete: ageOf(now, t.completeAt(k)),
			Holders: len(k.list), Finished: k.finishedPeers,
		}
		if now.Before(k.progress.Until) {
			x.Until = k.progress.Until.UnixMilli()
		}
		if x.Writes = k.writes(); x.Writes {
			x.Copied = ageOf(now, k.copied)
		}
		x.Vouches = x.Complete != 0 && k.origin != 0 && len(k.awaited) == 0
		r.Kinds[k.Name] = x
	}
	return r
}

// isStartStep reports whether r comes from a new process, or from one that has just caught up. The
// sender replaces its previous process as a holder only once the other holders have reported since,
// so they do that at once. Otherwise the crash of a second node would look like a loss for longer.
func (r *report) isStartStep(last *report) bool {
	for name, k := range r.Kinds {
		if k.CaughtUp && !last.Kinds[name].CaughtUp {
			return true
		}
	}
	return r.Started != last.Started
}

// differs reports whether r has news that the peers should get before the next periodic report.
func (r *report) differs(last *report) bool {
	if last == nil {
		return true
	}
	flags := func(k kindReport) [6]bool {
		return [...]bool{k.Until == 0, k.CaughtUp, k.HandedOver, k.Writes, k.Vouches, k.Complete == 0}
	}
	for name, k := range r.Kinds {
		if flags(k) != flags(last.Kinds[name]) {
			return true
		}
	}
	return false
}
