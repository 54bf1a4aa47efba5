package changes

import (
	"errors"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core/change"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/model/epoch"
)

const notInForce = "the file's nodes and budgets are not in force: "

// Status reports the results of the reloads.
func (r *Reloader) Status(t loop.Turn) api.Reload {
	s := r.outcome
	s.Watching = r.watching()
	if r.fileErr != nil {
		s.Add(fault.New("the reload at %s failed; the last good configuration stays in force", api.TimeWords(r.outcome.Time, time.Now())).WithID("failed"))
		s.Problems = append(s.Problems, api.Abbreviate(strings.Split(r.fileErr.Error(), "\n"), 5)...)
		s.Faults = append(s.Faults, faultsOfFile(r.fileErr)...)
	}
	if r.secretsErr != nil {
		const consequence = "the files' keys or tokens are not in force, the last good ones stay: "
		s.Problems = append(s.Problems, consequence+strings.ReplaceAll(r.secretsErr.Error(), "\n", "; "))
		s.Faults = append(s.Faults, fault.Join("; ", faultsOfFile(r.secretsErr)).WithPrefix(consequence))
	}
	if r.frontendsErr != nil {
		const consequence = "the file's listeners are not in force, the last good ones stay: "
		s.Problems = append(s.Problems, consequence+r.frontendsErr.Error())
		s.Faults = append(s.Faults, fault.Join("; ", faultsOfFile(r.frontendsErr)).WithPrefix(consequence))
	}
	if r.sharedErr != nil && r.asksForChange(t) {
		f := r.problemOf(r.sharedErr).WithPrefix(notInForce)
		s.Problems, s.Faults = append(s.Problems, sentences(f)), append(s.Faults, f)
	}
	return s
}

// asksForChange reports whether the file differs from the cluster's configuration or, while that is unknown, from the file
// with which the node started.
func (r *Reloader) asksForChange(t loop.Turn) bool {
	if t.Provisional {
		return r.file.digest != r.startedWith
	}
	return len(r.compare(t).differs) > 0
}

// faultsOfFile returns the errors of a configuration. Their IDs omit the place, because each node may have
// the same mistake in a file of its own.
func faultsOfFile(err error) (faults []fault.Fault) {
	all, _ := errors.AsType[config.Faults](err)
	if one, ok := errors.AsType[config.Fault](err); ok && all == nil {
		all = config.Faults{one}
	}
	if all.Error() != err.Error() { // there is more to it than those
		return fault.Whole(strings.Split(err.Error(), "\n"))
	}
	for _, f := range all {
		faults = append(faults, fault.Fault{ID: f.Field + ": " + f.What, What: f.Problem(), Fix: f.Fix})
	}
	return faults
}

// problemOf explains why the file's nodes and budgets were rejected, and suggests a command.
func (r *Reloader) problemOf(err error) fault.Fault {
	f := fault.Fault{What: err.Error(), Fix: "Update the file, or put it in force at a node that is ready", Command: "subak apply -f FILE --revert"}
	if len(r.deps.Files) == 1 {
		f.Command = "subak apply -f " + r.deps.Files[0] + " --revert"
	}
	if UnderWay(err) {
		f.Command += " --replace"
	}
	misfit, pinned := errors.AsType[*epoch.PinError](err)
	_, stops := errors.AsType[*change.StopsError](err)
	restart, restarts := errors.AsType[*policy.RestartError](err)
	switch {
	case restarts:
		return fault.New("%v. Deploy the file again after this: %s", restart, restart.Fix())
	case stops:
		return fault.New("%v. Deploy the file again after this: %s", err, fixStops)
	case pinned:
		f.What, f.Fix, f.Command = misfit.Error(), "Update the file, or reload it again after this", misfit.Pin.UnpinCommand()
	case errors.Is(err, change.ErrOlder):
		f.What, f.Fix = "they are older than the cluster's configuration", "Update the file, or go back to it"
	case errors.Is(err, errStaleImage):
		f.Fix = "Update the file; or, to go back to it, reload one node or run this"
	case errors.Is(err, change.ErrForeign):
		return fault.New("%v. Correct cluster.name in the file", err)
	case r.pending != nil:
		f.Fix = "This node keeps trying; or, at a node that is ready"
	}
	return f
}

// sentences writes a result of problemOf, whose fix is a sentence of its own.
func sentences(f fault.Fault) string {
	if f.Command == "" {
		return f.What
	}
	return f.What + ". " + f.Fix + ": " + f.Command
}
