package proxy

import (
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/subak-io/subak/internal/base/apierror"
)

const (
	// keyTrialEvery is how often a call tests a refused key. A refusal is quick and free, and the
	// call then fails over, so there is no backoff.
	keyTrialEvery = 2 * time.Second
	// keyCallersMax is how many callers must see a key refused before that applies to all others.
	keyCallersMax = 32
)

// keyTest says how much the response to a request shows about the backend's API key.
type keyTest uint8

const (
	// testsNothing is any route that a working key may have no access to.
	testsNothing keyTest = iota
	// testsListing lists the models, which works without credit, and at some providers without a key.
	testsListing
	testsInference
)

func (p *pool) keyTest(r *request) keyTest {
	query := r.in.URL.Query()
	switch {
	case slices.ContainsFunc([]string{"key", "$key", "api-key", "api_key", "access_token", "subscription-key", "$userProject"}, query.Has):
		return testsNothing // the provider may be judging the caller's own credentials
	case p.Classifier.RunsModel(r.in):
		return testsInference
	case p.Classifier.ListsModels(r.in):
		return testsListing
	}
	return testsNothing
}

// sender identifies the team, or else the client. Unlike outbound.caller, it covers no header that
// a caller could vary.
func (r *request) sender() uint64 {
	if r.team != "" {
		return xxhash.Sum64String(r.team)
	}
	address := r.client.As16()
	if r.client.Is6() {
		clear(address[8:])
	}
	return xxhash.Sum64(address[:])
}

// keyHealth tracks whether a provider accepts a backend's API key, at any of its addresses.
//
// One refusal takes the backend out of use, but each other caller still tries it until it has been
// refused itself, and one success ends the fault. So a caller who finds a way to provoke a refusal
// cannot move the calls of others.
//
// If the key only lacks permission for one request, that request fails over and the backend stays in use.
// While one backend's key is refused, a 429 or 5xx from the others goes to the client, which can retry. If
// no key works, the client gets the provider's status.
type keyHealth struct {
	out    atomic.Bool // there is a fault; it lets requests with a working key skip the lock
	outage outageLog

	mu      sync.Mutex // guards what follows
	fault   apierror.Fault
	failed  keyTest // the strongest test that has failed; only as strong a test ends the fault
	senders []uint64
	trialAt int64
}

func (k *keyHealth) refused(now int64, fault apierror.Fault, test keyTest, sender uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.fault = fault
	k.failed = max(k.failed, test)
	k.trialAt = now + int64(keyTrialEvery)
	if k.isNewLocked(sender) {
		k.senders = append(k.senders, sender)
	}
	k.out.Store(true)
}

func (k *keyHealth) isNewLocked(sender uint64) bool {
	return len(k.senders) < keyCallersMax && !slices.Contains(k.senders, sender)
}

// accepted records a success, and reports whether it ends a fault.
func (k *keyHealth) accepted(test keyTest) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if test < k.failed {
		return false
	}
	k.fault = apierror.NoFault
	k.failed = testsNothing
	k.senders = nil
	return k.out.Swap(false)
}

// trial reports whether a request may test the refused key. If claim is set, the trial is recorded as
// used.
func (k *keyHealth) trial(now int64, test keyTest, sender uint64, claim bool) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	due := test >= k.failed && (k.trialAt <= now || k.isNewLocked(sender))
	if due && claim {
		k.trialAt = now + int64(keyTrialEvery)
	}
	return due
}

// problem describes the fault and its remedy. Both are empty if the key works.
func (k *keyHealth) problem() (why, fix string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return describeKeyFault(k.fault)
}

func describeKeyFault(fault apierror.Fault) (why, fix string) {
	switch fault {
	case apierror.KeyRejected:
		return "the provider rejects its key", "check the account, or replace the key in its set_headers"
	case apierror.NoCredit:
		return "its key is out of credit", "add credit, or raise the spending limit at the provider"
	}
	return "", ""
}

// sentKey reports whether the last attempt carried the backend's own API key.
func (a *attempt) sentKey() bool {
	o := a.backend.headers
	if o == nil || !o.hasKey {
		return false
	}
	return a.team != "" || !a.proxy.cfg.OnlyTeams // with OnlyTeams, other requests are sent without the key
}

// recordKeyRefused records that the provider has blamed the API key for the last attempt's failure.
func (a *attempt) recordKeyRefused() {
	if !a.sentKey() {
		return
	}
	p := a.proxy.pool
	key := &a.backend.addresses.key
	test := a.proxy.pool.keyTest(&a.request)
	if !a.verdict.fault.OfAccount() || test == testsNothing {
		if !key.out.Load() && key.outage.failed(p.Now(), "one request") {
			p.log.Warn("backend refuses its key for a request, and stays in use", "backend", p.described(a.backend),
				"fix", "if such requests should work, check the key's permissions; the access log shows them")
		}
		return
	}
	key.refused(p.Now(), a.verdict.fault, test, a.sender())
	if why, fix := describeKeyFault(a.verdict.fault); key.outage.failed(p.Now(), why) {
		p.log.Warn("backend refuses its key", "backend", p.described(a.backend), "cause", why, "fix", fix)
	}
}

// recordKeyAccepted records a successful attempt. One that began before the key was refused shows
// nothing, because providers check a key only at the start of a call.
func (a *attempt) recordKeyAccepted() {
	p, key := a.proxy.pool, &a.backend.addresses.key
	if a.verdict.keyWasOut && a.sentKey() && key.accepted(p.keyTest(&a.request)) && key.outage.recovered() {
		p.log.Info("backend accepts its key again", "backend", p.described(a.backend))
	}
}

const othersFull = `{"type":"error","error":{"type":"rate_limit_error","message":` +
	`"one of the gateway's provider keys does not work, and the others have no capacity left; try again"}}` + "\n"

// OthersAreFull tells the exchange that it cannot fail over for lack of capacity. A refusal of the
// backend's key then becomes a 429, so that the client retries.
func (x *Exchange) OthersAreFull() {
	if res := x.Response.res; res != nil && x.last.verdict.fault.OfAccount() && x.last.sentKey() {
		res.StatusCode, res.Header = http.StatusTooManyRequests, http.Header{"Content-Type": {"application/json"}, "Retry-After": {"1"}}
		replaceBody(res, []byte(othersFull))
	}
}
