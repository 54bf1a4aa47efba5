package node

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/api"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/change"
	"github.com/subak-io/subak/internal/epoch"
	"github.com/subak-io/subak/internal/web"
)

// Change implements web.Backend: it makes the epoch of a file, or its plan.
func (n *Node) Change(r api.ChangeRequest) (api.Change, error) {
	span, err := trialOf(&r)
	if err != nil {
		return api.Change{}, err
	}
	ch := core.Change{Canary: r.Canary, Revert: r.Revert, DryRun: r.DryRun, Replace: r.Replace, Forget: map[string]uint64{}}
	for _, name := range r.Forget {
		ch.Forget[name] = 0
	}
	if r.Expect != "" {
		id, err := parseEpoch(r.Expect)
		if err != nil {
			return api.Change{}, err
		}
		ch.Expect = &id
	}
	start := time.Now()
	for range changeTries {
		out, err := n.change(&r, ch, span)
		for n.waitsForRoster(err) && time.Since(start) < rosterPatience {
			time.Sleep(pollEvery)
			out, err = n.change(&r, ch, span)
		}
		if !errors.Is(err, errMoved) {
			return out, err
		}
	}
	return api.Change{}, changeError(fmt.Errorf("%w: other changes kept arriving while this file was read", change.ErrConflict))
}

// changeTries limits how often a file is parsed again because the configuration that
// supplies its defaults has changed.
const changeTries = 5

// errMoved means that another epoch was adopted while a file was parsed.
var errMoved = errors.New("what is in force has changed meanwhile")

// change reads the file of a request against the document in force, and hands it
// to the core if that is still in force then.
func (n *Node) change(r *api.ChangeRequest, ch core.Change, span time.Duration) (api.Change, error) {
	present, err := n.present()
	if err != nil {
		return api.Change{}, changeError(err)
	}
	var warnings []string
	if r.File != "" {
		cfg, err := config.ParseChange(r.Name, []byte(r.File), roster(present))
		if err != nil {
			return api.Change{}, fmt.Errorf("%w:\n%w", web.ErrInvalid, err)
		}
		ch.Document, warnings = changed(cfg, present), cfg.Warnings()
	}
	out, err := answered(n, func(now int64) (api.Change, error) {
		if n.core.Document() != present {
			return api.Change{}, errMoved
		}
		return n.apply(now, ch, span)
	})
	switch {
	case errors.Is(err, errMoved):
		return out, err
	case err != nil:
		return api.Change{}, changeError(err)
	}
	out.Warnings = append(n.strays(ch.Document), warnings...)
	return out, nil
}

// present returns the document in force, if this node knows it.
func (n *Node) present() (*epoch.Document, error) {
	return answered(n, func(int64) (*epoch.Document, error) {
		if n.joiner != nil {
			return nil, change.ErrNotReady
		}
		return n.core.Document(), nil
	})
}

// apply makes a change. Loop only.
func (n *Node) apply(now int64, ch core.Change, span time.Duration) (api.Change, error) {
	if n.joiner != nil { // the core stands for the file alone
		return api.Change{}, change.ErrNotReady
	}
	if err := n.checkAuto(ch.Document); err != nil {
		return api.Change{}, err
	}
	plan, err := n.core.Apply(now, wallMillis(), ch)
	if errors.Is(err, change.ErrNothingToChange) {
		return api.Change{
			Epoch: plan.Parent.String(), State: api.ChangeNone, Reason: "the file says what is in force",
			Plan: []string{}, Nodes: []api.ChangeNode{},
		}, nil
	}
	if err != nil {
		return api.Change{}, err
	}
	out := api.Change{Epoch: plan.Parent.String(), State: api.ChangePlanned, Nodes: []api.ChangeNode{}}
	if !ch.DryRun {
		if ch.Canary != "" {
			n.trial = trial{epoch: plan.Epoch, canary: ch.Canary, span: span, unhealthy: now}
		}
		out = n.describe(now, plan.Epoch)
	}
	out.Parent, out.Plan = plan.Parent.String(), words(&plan)
	return out, nil
}

// changeError adds the fix to a refusal.
func changeError(err error) error {
	fix := ""
	switch {
	case errors.Is(err, ErrBusy):
		return err
	case errors.Is(err, change.ErrOlder):
		fix = "use the newest file; to go back on purpose: subak apply -f FILE --revert"
	case errors.Is(err, change.ErrForeign):
		fix = "use this cluster's file"
	case errors.Is(err, change.ErrConflict):
		fix = "review the newest change (subak change), then try again"
	case errors.Is(err, change.ErrNotMember):
		fix = "ask another node with --admin"
	case errors.Is(err, change.ErrNotReady):
		fix = "see subak health for what this node waits for, or ask another one with --admin"
	case errors.Is(err, change.ErrAlive):
		fix = "stop that node permanently, wait for gossip.term, and try again; to remove a running node, delete it from nodes in the file and run subak apply"
	case errors.Is(err, ledger.ErrTooManyForced):
		fix = "start them again; subak status says what to do if they are gone"
	case errors.Is(err, change.ErrUnknownNode):
		fix = "see subak members for the names"
	case errors.Is(err, change.ErrNoCanary):
		fix = "see subak change for what is under way"
	case errors.Is(err, change.ErrNotSaved):
		fix = "free disk space for cluster.data_dir, then check with subak change whether the change was applied"
	default:
		if _, ok := errors.AsType[*change.UnderWayError](err); ok {
			fix = "wait for it, or replace it with --replace; subak status says whether subak forget can remove a node that is gone"
			break
		}
		return fmt.Errorf("%w: %w", web.ErrInvalid, err)
	}
	return fmt.Errorf("%w: %w; fix: %s", web.ErrConflict, err, fix)
}

// words is a plan in sentences.
func words(p *core.Plan) []string {
	out := []string{}
	for _, d := range p.Differences {
		out = append(out, d.String())
	}
	if len(p.MustAck) > 0 {
		out = append(out, "must acknowledge: "+strings.Join(p.MustAck, ", "))
	}
	if len(p.Forgotten) > 0 {
		out = append(out, "declared dead: "+strings.Join(p.Forgotten, ", ")+"; their part of the limit returns one term after the other nodes adopt this change")
	}
	if p.Replaces != (ledger.EpochID{}) {
		out = append(out, "takes the place of "+p.Replaces.String()+", which is under way")
	}
	return out
}

// strays warns of this node's rules whose budget or class is missing from doc.
func (n *Node) strays(doc *epoch.Document) (warnings []string) {
	if doc == nil {
		return nil
	}
	known := func(budget, class string) bool {
		at := slices.IndexFunc(doc.Budgets, func(b epoch.Budget) bool { return b.Name == budget })
		return at >= 0 && slices.ContainsFunc(doc.Budgets[at].Spec.Classes, func(c allocator.ClassSpec) bool { return c.Name == class })
	}
	n.doors.mu.Lock()
	defer n.doors.mu.Unlock()
	for _, d := range n.doors.list {
		for i, r := range d.cfg.Rules {
			if !known(r.Budget, r.Class) {
				warnings = append(warnings, fmt.Sprintf("listener %s of this node: rules[%d] sends to %s/%s, which is not in the file: its requests are handled by on_unknown", d.cfg.Name, i, r.Budget, r.Class))
			}
		}
		if t := d.cfg.Default; t.Budget != "" && !known(t.Budget, t.Class) {
			warnings = append(warnings, fmt.Sprintf("listener %s of this node: its default is %s/%s, which is not in the file: unmatched requests will be refused", d.cfg.Name, t.Budget, t.Class))
		}
	}
	for _, d := range n.doors.envoys {
		warnings = append(warnings, envoyStrays(&d.cfg, known)...)
	}
	return warnings
}

// envoyStrays is strays for a door for Envoys.
func envoyStrays(c *config.Envoy, known func(budget, class string) bool) (warnings []string) {
	stray := func(what, budget, class, then string) {
		if budget+class != "" && !known(budget, class) {
			warnings = append(warnings, fmt.Sprintf("envoy door %s of this node: %s %s/%s, which is not in the file: %s", c.Name, what, budget, class, then))
		}
	}
	const unknown = "its descriptors are handled by on_unknown"
	for _, d := range c.Domains {
		for i, r := range d.Rules {
			stray(fmt.Sprintf("rules[%d] of domain %s sends to", i, d.Name), cmp.Or(r.Budget, d.Budget), cmp.Or(r.Class, d.Class), unknown)
		}
		if d.Class != "" {
			stray("domain "+d.Name+" sends to", d.Budget, d.Class, unknown)
		}
	}
	stray("its default is", c.Default.Budget, c.Default.Class, "unmatched descriptors will be refused")
	return warnings
}

// Progress implements web.Backend.
func (n *Node) Progress(text string) (api.Change, error) {
	var id ledger.EpochID
	if text != "" {
		var err error
		if id, err = parseEpoch(text); err != nil {
			return api.Change{}, err
		}
	}
	out, err := answered(n, func(now int64) (api.Change, error) {
		switch {
		case n.joiner != nil:
			return api.Change{}, change.ErrNotReady
		case text != "" && !n.core.Knows(id):
			return api.Change{}, fmt.Errorf("%w: epoch %s is not known here; it is too old, or has not arrived yet; fix: see subak change for the newest", web.ErrNotFound, text)
		}
		return n.describe(now, id), nil
	})
	if err != nil && !errors.Is(err, web.ErrNotFound) {
		err = changeError(err)
	}
	return out, err
}

// EndTrial implements web.Backend.
func (n *Node) EndTrial(promote bool) (api.Change, error) {
	out, err := answered(n, func(now int64) (api.Change, error) { return n.endTrial(now, promote) })
	if err != nil {
		return api.Change{}, changeError(err)
	}
	return out, nil
}

func (n *Node) endTrial(now int64, promote bool) (api.Change, error) {
	var id ledger.EpochID
	var err error
	if n.joiner != nil {
		return api.Change{}, change.ErrNotReady
	}
	if promote {
		id, err = n.core.Promote(now, wallMillis())
	} else {
		var plan core.Plan
		plan, err = n.core.Abandon(now, wallMillis())
		id = plan.Epoch
	}
	if err != nil {
		return api.Change{}, err
	}
	n.trial = trial{}
	return n.describe(now, id), nil
}

// describe says how far an epoch that is known here has come, zero for the
// newest. Loop only.
func (n *Node) describe(now int64, id ledger.EpochID) api.Change {
	p := n.core.Progress(now)
	if id == (ledger.EpochID{}) {
		if id = p.Epoch; p.Trial != (ledger.EpochID{}) {
			id = p.Trial
		}
	}
	lost, superseded := n.core.SupersededBy(id)
	if superseded && len(lost.Differs) == 0 { // promoted, or the same wish of another node
		return n.describe(now, lost.Winner)
	}
	out := api.Change{Epoch: id.String(), Plan: []string{}, Nodes: []api.ChangeNode{}, Seconds: n.knownFor(now, id)}
	switch {
	case superseded && lost.Undone:
		out.State, out.Reason = api.ChangeAbandoned, fmt.Sprintf("epoch %v restored the previous configuration", lost.Winner)
	case superseded:
		out.State, out.Reason = api.ChangeSuperseded, fmt.Sprintf("epoch %v won", lost.Winner)
		for _, d := range lost.Differs {
			out.Plan = append(out.Plan, "it differs in "+d.String())
		}
	case id == p.Trial:
		out.State, out.Canary, out.Reason = api.ChangeCanary, p.Canary, n.trialWords(now, &p)
		out.Nodes, _ = n.nodesOf(&p)
	case p.Epoch.Less(id):
		out.State, out.Reason = api.ChangeSpreading, cmp.Or(n.diskWords(), "this node has not adopted it yet")
	case id != p.Epoch:
		out.State, out.Reason = api.ChangeInForce, fmt.Sprintf("epoch %v follows it", p.Epoch)
	case p.Trial != (ledger.EpochID{}):
		out.State, out.Reason = api.ChangeInForce, fmt.Sprintf("epoch %v is on trial at %s", p.Trial, p.Canary)
	default:
		var waits []string
		if out.Nodes, waits = n.nodesOf(&p); len(waits) == 0 {
			out.State = api.ChangeInForce
		} else {
			out.State, out.Reason = api.ChangeSpreading, "waits for "+strings.Join(waits, ", ")
		}
	}
	return out
}

// nodesOf lists the nodes of the newest change and those that it waits for. It waits for
// none once it is in force at every node that is heard.
func (n *Node) nodesOf(p *change.Progress) (nodes []api.ChangeNode, waits []string) {
	var dead, late []string // declared dead, whose loans run out; have acknowledged, and wait themselves
	for _, x := range p.Nodes {
		age := -1.0
		if x.Heard >= 0 {
			age = millis(x.Heard)
		}
		nodes = append(nodes, api.ChangeNode{Name: x.Node, Adopted: x.Adopted, Acked: x.Acked, InForce: x.InForce, AgeMillis: age, Waits: x.Why})
		silent := !x.Self && (x.Heard < 0 || x.Heard > 2*n.cfg.Gossip.Term)
		switch {
		case x.InForce, p.InForce && (silent || x.Forced):
		case x.Forced:
			dead = append(dead, x.Node)
		case x.Acked, x.Deferred:
			late = append(late, x.Node)
		default:
			waits = append(waits, x.Node)
		}
	}
	for _, others := range [][]string{dead, late} {
		if len(waits) == 0 {
			waits = others
		}
	}
	return nodes, waits
}

// underWay says in words what changes just now, for the status. Loop only.
func (n *Node) underWay(now int64) string {
	if n.joiner != nil {
		return ""
	}
	p := n.core.Progress(now)
	if p.Trial == (ledger.EpochID{}) && (p.Active == p.Epoch || p.Epoch.Version == 1) { // the first epoch changes nothing
		return ""
	}
	c := n.describe(now, ledger.EpochID{})
	if c.State == api.ChangeCanary {
		return fmt.Sprintf("epoch %s is on trial at %s; %s", c.Epoch, c.Canary, c.Reason)
	}
	if c.State == api.ChangeInForce { // at all members, and this node is none
		return ""
	}
	if strings.HasPrefix(c.Reason, "waits for") {
		c.Reason = "it " + c.Reason
	}
	return fmt.Sprintf("epoch %s is not in force here yet; %s", c.Epoch, c.Reason)
}

// knownFor is how long an epoch has been known here. Loop only.
func (n *Node) knownFor(now int64, id ledger.EpochID) float64 {
	at, ok := n.known[id]
	if !ok {
		if len(n.known) > 16 {
			clear(n.known)
		}
		n.known[id], at = now, now
	}
	return time.Duration(now - at).Seconds()
}

// parseEpoch reads VERSION-HASH.
func parseEpoch(text string) (ledger.EpochID, error) {
	version, hash, _ := strings.Cut(text, "-")
	v, err1 := strconv.ParseUint(version, 10, 64)
	h, err2 := strconv.ParseUint(hash, 16, 64)
	if err1 != nil || err2 != nil {
		return ledger.EpochID{}, fmt.Errorf("%w: epoch %q is not VERSION-HASH as subak status prints it", web.ErrInvalid, text)
	}
	return ledger.EpochID{Version: v, Hash: h}, nil
}
