package lineage

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/base/decode"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/epoch"
)

// snapshot is the state that a lineage passes to its successor: the configuration and the allowance
// counts. A process that has never run a core has the zero value.
type snapshot struct {
	Lineage uint64 `msgpack:"lineage"`
	Version uint64 `msgpack:"version"`
	Hash    uint64 `msgpack:"hash"`
	Body    []byte `msgpack:"epoch"`
	Counts  []byte `msgpack:"counts"`
	// Served is the wall time at which the process last saw a majority, or 0.
	Served uint64 `msgpack:"served,omitempty"`
}

const (
	// snapshotFormat is the first byte of an encoded snapshot. The witness keeps a snapshot across
	// upgrades, so any change of the encoding that a reader must not ignore needs a new
	// format number.
	snapshotFormat = 1
	snapshotMax    = 16 << 20
)

var errNewer = errors.New("it was written by a newer version of subak")

func (a *Agent) snapshotOf(c *core.Core) snapshot {
	e := c.EpochForJoiner()
	return snapshot{Lineage: e.Root, Version: e.ID.Version, Hash: e.ID.Hash, Body: e.Body, Counts: c.Accounts().Counts(), Served: a.majority.lastAt}
}

func (s *snapshot) encode() []byte {
	b, err := msgpack.Marshal(s)
	if err != nil {
		panic(fmt.Sprintf("lineage: numbers and bytes cannot be encoded: %v", err))
	}
	return append([]byte{snapshotFormat}, b...)
}

// decodeSnapshot decodes untrusted bytes. Empty input gives the zero snapshot.
func decodeSnapshot(b []byte) (s snapshot, err error) {
	switch {
	case len(b) == 0:
	case b[0] > snapshotFormat && b[0] < ' ': // a printable first byte is foreign text, not a later format
		err = errNewer
	case b[0] != snapshotFormat:
		err = errors.New("it is not a record of subak")
	default:
		if err = decode.Msgpack(b[1:], &s); err != nil {
			s = snapshot{}
		}
	}
	return s, err
}

func (s *snapshot) id() ledger.EpochID { return ledger.EpochID{Version: s.Version, Hash: s.Hash} }

// newest returns the newest epoch of the lineage that served most recently, or nil if there is
// none. recorded is the lineage in the witness's record, which always counts as the most recent.
func newest(all []snapshot, recorded uint64) (*epoch.Record, error) {
	served := map[uint64]uint64{}
	for _, s := range all {
		served[s.Lineage] = max(served[s.Lineage], s.Served)
	}
	served[recorded] = 1<<64 - 1
	all = slices.SortedFunc(slices.Values(all), func(a, b snapshot) int {
		return cmp.Or(cmp.Compare(served[b.Lineage], served[a.Lineage]), cmp.Compare(b.Version, a.Version), cmp.Compare(b.Hash, a.Hash))
	})
	var onTrial *epoch.Record
	for _, s := range all {
		switch r, err := epoch.Decode(s.id(), s.Body, ledger.NewDirectory()); {
		case errors.Is(err, epoch.ErrNewer):
			return nil, err
		case err != nil: // the snapshot has no epoch, or a corrupt one
		case r.Canary == "":
			return r, nil
		case onTrial == nil:
			onTrial = r
		}
	}
	return onTrial, nil
}
