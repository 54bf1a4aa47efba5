package nodes

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/subak-io/subak/chaos/nodes/history"
	"github.com/subak-io/subak/internal/model/api"
)

type snapshot struct {
	saved history.Span
	file  []byte
}

func (r *run) save(machine int) {
	a := r.operator.exchange(http.MethodGet, r.cluster.Admin(machine), api.SnapshotPath, http.Header{}, nil)
	if a.err != nil || a.status != http.StatusOK {
		r.log.event(history.SnapshotFailed, history.One(machine), fmt.Sprintf("a save ends with %d %.300q, %v", a.status, a.body, a.err))
		return
	}
	r.snapshots = append(r.snapshots, snapshot{a.Span, a.body})
	r.log.event(history.Noted, history.One(machine), fmt.Sprintf("snapshot %d is saved", len(r.snapshots)))
}

// restore restores the saved snapshot that choice selects, and then reads all counts.
func (r *run) restore(machine int, choice uint64) {
	if len(r.snapshots) == 0 {
		return
	}
	i := choice % uint64(len(r.snapshots))
	s, header := r.snapshots[i], http.Header{"Content-Type": {api.SnapshotMediaType}}
	post := func(path string) answer {
		return r.operator.exchange(http.MethodPost, r.cluster.Admin(machine), path, header, bytes.NewReader(s.file))
	}
	a := post(api.SnapshotVerifyPath)
	if a.status == http.StatusOK {
		a = post(api.SnapshotRestorePath)
	}
	var restored api.Restored
	if a.err != nil || json.Unmarshal(a.body, &restored) != nil || !restored.Complete {
		r.log.event(history.SnapshotFailed, history.One(machine), fmt.Sprintf("a restore ends with %d %.900q, %v", a.status, a.body, a.err))
		return
	}
	r.log.event(history.Noted, history.One(machine), fmt.Sprintf("snapshot %d is restored (complete: %t)", i+1, restored.Snapshot.Complete))
	if len(restored.Snapshot.Absent) == 0 {
		r.log.add(func(h *history.History) {
			h.Restores = append(h.Restores, history.Restore{Saved: s.saved, Restored: a.Span})
		})
	}
	r.readAll()
}
