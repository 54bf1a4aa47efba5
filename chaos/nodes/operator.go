package nodes

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"syscall"
	"time"

	"github.com/subak-io/subak/chaos/nodes/history"
	"github.com/subak-io/subak/internal/model/api"
)

const (
	pollEvery = 250 * time.Millisecond
	// settleMax is how long the cluster may take to settle after the faults end. It is well above
	// the documented recovery times for the remove_after and lease term that the plans configure.
	settleMax = 50 * time.Second
	// steadyFor is how long all nodes must be ready together before the cluster counts as settled.
	steadyFor = 2 * time.Second
)

// operator calls the nodes' admin API, and records the responses in the history. It is safe for
// concurrent use.
type operator struct {
	cluster Cluster
	log     *recorder
	setup   history.Setup
}

// members returns the machines that are meant to run.
func (o *operator) members() history.Set { return o.setup.All() &^ o.log.scaledIn() }

func (o *operator) anyMember(r *rand.Rand) int { return pick(r, slices.Collect(o.members().Each)...) }

type answer struct {
	history.Span
	status int
	header http.Header
	body   []byte
	err    error
}

func (o *operator) exchange(method, address, path string, header http.Header, body io.Reader) answer {
	return o.exchangeWithin(patience, method, address, path, header, body)
}

func (o *operator) exchangeWithin(timeout time.Duration, method, address, path string, header http.Header, body io.Reader) (a answer) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, "http://"+address+path, body)
	if err != nil {
		return answer{err: err}
	}
	request.Header = header
	a.Sent = time.Now()
	response, err := o.cluster.Transport().RoundTrip(request)
	a.err = err
	if err == nil {
		a.status, a.header = response.StatusCode, response.Header
		a.body, a.err = io.ReadAll(response.Body)
		_ = response.Body.Close()
	}
	a.Done = time.Now()
	return a
}

// call sends a GET, or a POST if in is not nil, and decodes the response into out.
func (o *operator) call(machine int, path string, in, out any) (history.Span, error) {
	method, body := http.MethodGet, io.Reader(nil)
	if in != nil {
		text, _ := json.Marshal(in) // cannot fail for plain structs
		method, body = http.MethodPost, bytes.NewReader(text)
	}
	a := o.exchange(method, o.cluster.Admin(machine), path, http.Header{"Content-Type": {"application/json"}}, body)
	switch {
	case a.err != nil:
		return a.Span, a.err
	case a.status != http.StatusOK:
		return a.Span, fmt.Errorf("%d %s", a.status, bytes.TrimSpace(a.body))
	case out == nil:
		return a.Span, nil
	}
	return a.Span, json.Unmarshal(a.body, out)
}

// status is the part of api.Status that the operator reads.
type status struct {
	Ready      bool
	Reason     string
	Epoch      api.Epoch
	Membership *api.Membership
	Members    []api.Member
	Alarms     []api.Alarm
	Keys       *api.KeyCounter
}

// watchStart records when a node becomes ready, unless ctx ends first.
func (o *operator) watchStart(ctx context.Context, machine int) {
	for wait := pollEvery; ; wait = min(wait+wait/8, 2*time.Second) {
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
		}
		if _, err := o.call(machine, "/readyz", nil, nil); err == nil && ctx.Err() == nil {
			o.log.event(history.Ready, history.One(machine), "")
			return
		}
	}
}

// awaitSettled waits until the cluster has settled, and returns "". If the cluster has not settled
// within settleMax, it returns the reason.
func (o *operator) awaitSettled() (why string) {
	wait := 2 * pollEvery
	for deadline := time.Now().Add(settleMax); time.Now().Before(deadline); wait = min(wait+wait/4, 3*time.Second) {
		time.Sleep(wait)
		if o.log.unready() != 0 {
			continue
		}
		if why = o.watchSettled(); why == "" {
			return ""
		}
	}
	if why = o.unsettled(); why == "" {
		return o.awaitSettled() // healthy only since the deadline, so check that it stays healthy
	}
	return why
}

// watchSettled returns "" if the cluster stays settled for steadyFor, and otherwise the reason. It polls throughout that
// time, because a fault such as a change of address can be unnoticed at the first poll, and over at the last.
func (o *operator) watchSettled() string {
	for end := time.Now().Add(steadyFor); ; time.Sleep(pollEvery) {
		why := o.unsettled()
		if why != "" || !time.Now().Before(end) {
			return why
		}
	}
}

func (o *operator) unsettled() string {
	var first api.Epoch
	members := o.members()
	addresses := addressBook{}
	for machine := range members.Each {
		var s status
		_, err := o.call(machine, "/v1/status", nil, &s)
		if machine == 0 {
			first = s.Epoch
		}
		switch name, n := history.Name(machine), members.Len(); {
		case err != nil:
			return fmt.Sprintf("%s does not answer: %v", name, err)
		case !s.Ready:
			return fmt.Sprintf("%s is not ready: %s", name, s.Reason)
		case s.Epoch != first || !s.Epoch.Active:
			return fmt.Sprintf("%s has the epoch %+v, and a has %+v", name, s.Epoch, first)
		case s.Membership != nil && s.Membership.Nodes != n:
			return fmt.Sprintf("%s has a roster of %d", name, s.Membership.Nodes)
		case s.Keys == nil || s.Keys.Live != n || s.Keys.State != "serving":
			return fmt.Sprintf("the key counter of %s lacks peers or counts", name)
		}
		if why := addresses.disagreement(s.Members); why != "" {
			return history.Name(machine) + " " + why
		}
	}
	return ""
}

// addressBook has the address at which the nodes that were asked so far list each live member.
type addressBook map[string]string

// disagreement adds one node's list of members, and returns how it differs from the earlier ones, or "". Relayed packets
// keep a peer live before a node has learned the peer's new address, but calls to that peer fail until then.
func (b addressBook) disagreement(members []api.Member) string {
	for _, m := range members {
		if !m.Live {
			continue
		}
		gone := m.Gossip == "dead" || m.Gossip == "left"
		known := cmp.Or(b[m.Name], m.Address)
		if gone || m.Address != known {
			return fmt.Sprintf("lists %s as %s at %s, and the others at %s", m.Name, m.Gossip, m.Address, known)
		}
		b[m.Name] = m.Address
	}
	return ""
}

func (o *operator) showKey(machine int, l history.Limit, name string) {
	var k api.Key
	span, err := o.call(machine, api.KeyShow.Path(), api.KeyRequest{Name: string(l), Key: name}, &k)
	if err != nil || len(k.Amounts) == 0 || k.Amounts[0].Left < 0 {
		return // the key is blocked, or the node reports its count as unknown
	}
	a := k.Amounts[0]
	used := float64(a.Most-a.Left) * float64(l.Amount()) / float64(a.Most)
	o.log.add(func(h *history.History) {
		h.Readings = append(h.Readings, history.Reading{Span: span, Node: machine, Limit: l, Key: name, Used: used})
	})
}

func (o *operator) override(machine int, name string, block bool) {
	action := api.KeyUnset
	if block {
		action = api.KeyBlock
	}
	var change api.KeyChange
	members := o.members()
	span, err := o.call(machine, action.Path(), api.KeyRequest{Name: string(history.Large), Key: name}, &change)
	if errors.Is(err, syscall.ECONNREFUSED) {
		return
	}
	record := history.Override{Span: span, Node: machine, Key: name, Block: block, Unanswered: errors.Is(err, context.DeadlineExceeded)}
	switch {
	case err != nil || !change.Changed:
	case change.Nodes == members.Len() && members == o.members():
		record.Confirmed = members
	default: // change.Missing lists only current members, so only the contacted node is certain to have the change
		record.Confirmed = history.One(machine)
	}
	o.log.add(func(h *history.History) { h.Overrides = append(h.Overrides, record) })
}
