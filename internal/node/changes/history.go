package changes

import (
	"time"

	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/migrate/journal"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/model/epoch"
)

// authorOf returns the author of a change that this node makes now.
func (d *Manager) authorOf(by string, rollback api.Remedy) *epoch.Author {
	return &epoch.Author{Millis: time.Now().UnixMilli(), Node: d.deps.Config.Node.Name, By: by, Rollback: rollback}
}

// commandAuthor returns the author of a request to the admin API.
func (d *Manager) commandAuthor(r *api.ChangeRequest) *epoch.Author {
	switch {
	case r.Limit != nil:
		return d.authorOf(api.ByLimitCommand, rollbackOf(epoch.Operators))
	case r.File == "":
		return d.authorOf("subak forget", api.Remedy{Advice: "start the node, and run subak apply -f FILE --revert with a file that lists it"})
	}
	return d.authorOf("subak apply", rollbackOf(epoch.Operators))
}

// rollbackOf says how to undo any change by a source.
func rollbackOf(source epoch.Source) api.Remedy {
	if source.IsProgram() {
		return api.Remedy{Advice: "deploy the previous version of the " + string(source)}
	}
	return api.Remedy{Command: "subak apply -f PREVIOUS_FILE --revert"}
}

// History returns the latest changes that somebody asked for, newest first.
func History(t loop.Turn) (history []api.PastChange) {
	for _, e := range t.Core.Document().Journal {
		if e.Effects == nil {
			e.Effects = journal.Effects(e.Changes, e.Undo)
		}
		history = append(history, api.PastChange{
			Time: time.UnixMilli(e.Millis).UTC(), Node: e.Node, By: e.By, Changes: e.Changes, Undo: e.Undo, Concurrent: e.Concurrent, Effects: e.Effects,
		})
	}
	return history
}
