package proxy

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// A failing address is avoided for its Retry-After, or else for backoffMin, doubling with each
	// further failure up to backoffMax. Any successful response resets the backoff.
	backoffMin, backoffMax = time.Second, 8 * time.Second
	// retryAfterMax caps a backend's Retry-After, so that one wrong header cannot take the backend
	// out of use for hours. If the backend needs longer, it sends Retry-After again in response to
	// the next trial request.
	retryAfterMax = time.Minute

	// An address is avoided after streakMin consecutive failures, or after streakMajority if more
	// than half of the addresses would then be out of use. Backends that are overloaded together
	// fail often but not always, and avoiding most of them would overwhelm the rest.
	streakMin, streakMajority = 5, 20

	// Failures that affect fewer than callersMin callers (clients) may be specific to those
	// callers: their quota is exhausted, or their request triggers a bug. Such failures do not take
	// a backend address out of use if it has served a different caller within provenFor.
	callersMin, provenFor = 3, 10 * time.Second
)

// healthState ranks backend addresses from healthy to unreachable. Requests go to the addresses
// with the best state, even a bad one, so they are still sent somewhere when all addresses fail.
type healthState int32

const (
	inUse        healthState = iota
	avoided                  // out of use for a while, because it keeps returning errors
	keyIsRefused             // of a backend, not of an address; see keyHealth
	failsProbes              // it accepts connections, but fails its health checks
	unreachable
)

// health tracks the results of requests and probes for one backend address, with or without
// steering. Times are on the lease clock.
type health struct {
	// rank and troubled summarize the fields below, so that requests to a healthy address take no
	// lock.
	rank     atomic.Int32 // a healthState
	troubled atomic.Bool  // there are failures on record that a successful response would clear

	quotas quotas

	mu sync.Mutex // guards what follows
	// The reasons why the address is unreachable, fails its probes or is avoided; each is empty if
	// it does not apply.
	dialFault, probeFault, responseFault string

	until         int64 // when a trial request may go to the address; 0 unless the address is unreachable or avoided
	retryAfterEnd int64 // when the address's last Retry-After expires
	trying        bool  // a trial request is in flight
	trials        int   // ejections since the last successful response; the exponent of the backoff

	streak      int      // consecutive failures
	callers     []uint64 // the distinct callers affected by those failures, up to callersMin
	newCallerAt int64    // the earliest time for a trial request from a caller that has seen none of the failures
	provenUntil int64    // until this time, failures seen by fewer than callersMin callers do not eject the address
	last        uint64   // hash of the caller that saw the last failure; 0 once that caller has had a success
	lastAt      int64
}

func (h *health) state() healthState { return healthState(h.rank.Load()) }

// unlock updates the lock-free summaries rank and troubled, and releases h.mu.
func (h *health) unlock() {
	s, _ := h.faultLocked()
	h.rank.Store(int32(s))
	h.troubled.Store(h.until != 0 || h.streak > 0 || h.last != 0)
	h.mu.Unlock()
}

func (h *health) faultLocked() (healthState, string) {
	switch {
	case h.dialFault != "":
		return unreachable, h.dialFault
	case h.probeFault != "":
		return failsProbes, h.probeFault
	case h.responseFault != "":
		return avoided, h.responseFault
	}
	return inUse, ""
}

func (h *health) fault() (healthState, string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.faultLocked()
}

// claimTrial reports whether a request may be sent to an ejected address as a trial, to test
// whether the address has recovered. Once the backoff has expired, one trial is allowed per
// backoffMin. The failures may be specific to their callers if fewer than callersMin callers have
// seen them; in that case a different caller may also try once per backoffMin during the backoff.
func (h *health) claimTrial(now int64, caller uint64) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case h.until == 0 || h.probeFault != "":
		return false
	case h.until <= now:
		h.until, h.trying = now+int64(backoffMin), true
		return true
	case h.streak > 0 && h.newCallerAt <= now && len(h.callers) < callersMin && !slices.Contains(h.callers, caller):
		h.newCallerAt = now + int64(backoffMin)
		return true
	}
	return false
}

// trialDue reports whether the address's backoff has expired, so that a request may test whether it
// has recovered. Unlike claimTrial, it does not use up that opportunity.
func (h *health) trialDue(now int64) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.until != 0 && h.until <= now && h.probeFault == ""
}

// served records a successful response.
func (h *health) served(now int64, caller uint64) {
	h.mu.Lock()
	defer h.unlock()
	if h.streak > 0 && !slices.Contains(h.callers, caller) {
		h.provenUntil = now + int64(provenFor)
	}
	if caller == h.last || now-h.lastAt > int64(provenFor) {
		h.last = 0
	}
	h.streak, h.callers = 0, h.callers[:0]
	h.readmitLocked()
}

func (h *health) readmitLocked() {
	h.dialFault = ""
	h.responseFault = ""
	h.until = 0
	h.retryAfterEnd = 0
	h.trying = false
	h.trials = 0
}

// failure describes an error response, or a missing response, to a request that reached its
// backend.
type failure struct {
	caller     uint64
	why        string
	retryAfter time.Duration // 0 if the response had no Retry-After
}

// failed records a failure, and ejects the address after streak consecutive failures. out is true
// if the address is ejected. repeated is true if the previous failure had the same caller, and that
// caller has had no success since.
func (h *health) failed(now int64, f failure, streak int) (out, repeated bool) {
	h.mu.Lock()
	defer h.unlock()
	if h.dialFault != "" {
		h.readmitLocked()
	}
	repeated = h.last == f.caller
	h.last = f.caller
	h.lastAt = now
	h.streak++
	if len(h.callers) < callersMin && !slices.Contains(h.callers, f.caller) {
		h.callers, h.newCallerAt = append(h.callers, f.caller), now
	}
	ejected := h.until != 0
	mayBeCallersFault := len(h.callers) < callersMin && now < h.provenUntil // few callers fail, and another was served recently
	if !ejected && (h.streak < streak || mayBeCallersFault) {
		return false, repeated
	}
	h.responseFault = f.why
	h.backOffLocked(now)
	if f.retryAfter > 0 {
		h.retryAfterEnd = now + int64(min(max(f.retryAfter, backoffMin), retryAfterMax))
		h.until = h.retryAfterEnd
	}
	return true, repeated
}

// backOffLocked sets the time of the next trial request. Failures of requests that were already in
// flight when the address was ejected do not extend the backoff.
func (h *health) backOffLocked(now int64) {
	if h.until > now && !h.trying {
		return
	}
	h.until, h.trying = now+int64(min(backoffMin<<min(h.trials, 8), backoffMax)), false
	h.trials++
}

// notConnected records a failure to connect, and puts the address in state s. s is normally
// unreachable. It is avoided if only a real request, not a connection probe, can show that the
// problem is over, as with an invalid certificate.
func (h *health) notConnected(now int64, s healthState, why string) {
	h.mu.Lock()
	defer h.unlock()
	if s == unreachable {
		h.dialFault = why
	} else {
		h.dialFault, h.responseFault = "", why
	}
	h.streak, h.callers = 0, h.callers[:0]
	h.backOffLocked(now)
}

// probed records the result of a probe that connected to the address; fault is empty if the probe
// passed. It clears an earlier connection failure. It does not clear failures of client requests,
// which a probe cannot test.
func (h *health) probed(fault string) {
	h.mu.Lock()
	defer h.unlock()
	h.probeFault = fault
	if h.dialFault != "" {
		h.readmitLocked()
	}
}

// readmit puts an avoided address back in use, unless its Retry-After is still running. Its failure
// streak is kept, so its next failure ejects it again.
func (h *health) readmit(now int64) {
	h.mu.Lock()
	defer h.unlock()
	if h.dialFault == "" && h.retryAfterEnd <= now {
		h.readmitLocked()
	}
}
