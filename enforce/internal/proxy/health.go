package proxy

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// A failing address is avoided for its Retry-After, or else for backoffMin, doubling with each
	// further failure up to backoffMax. Any good answer ends that.
	backoffMin, backoffMax = time.Second, 8 * time.Second
	// retryAfterMax keeps one wrong header from costing a backend for hours. A backend that
	// means it says so again to the next trial.
	retryAfterMax = time.Minute

	// streakMin failures in a row get an address avoided. If more than half would then be out,
	// it takes streakMajority: backends that are overloaded together fail often but not always,
	// and avoiding most of them would crush the rest.
	streakMin, streakMajority = 5, 20

	// Failures of fewer than callersMin callers may be the callers' own: their quota is spent,
	// or their request meets a bug. They count only if the address has not just served someone
	// else, which vouches for it for provenFor.
	callersMin, provenFor = 3, 10 * time.Second
)

// healthState ranks the addresses. Requests go to those with the best standing there is, so they
// still go somewhere when all fail.
type healthState int32

const (
	inUse       healthState = iota
	avoided                 // for its answers
	failsProbes             // though it accepts connections
	unreachable
)

// health is all that requests and probes have shown of one address, with or without steering.
// Times are on the lease clock.
type health struct {
	// These two sum up the rest, so that a healthy address costs a request no lock.
	rank     atomic.Int32 // a standing
	troubled atomic.Bool  // a good answer would change something

	quotas quotas

	mu sync.Mutex // guards what follows
	// Why it is unreachable, fails its probes or is avoided; empty if it is not.
	dialFault, probeFault, responseFault string

	until         int64 // when a request may try it again; 0 unless it is unreachable or avoided
	retryAfterEnd int64 // the end of its Retry-After
	trying        bool  // a trial is under way
	trials        int   // times it went out without a good answer in between

	streak      int      // failures in a row
	callers     []uint64 // who met them, up to callersMin
	newCallerAt int64    // when another caller may try it
	provenUntil int64    // until when
	last        uint64   // the caller of the last failure, until it is served; or 0
	lastAt      int64
}

func (h *health) state() healthState { return healthState(h.rank.Load()) }

// unlock publishes the changes that were made under the lock.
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

// claimTrial reports whether a request may try an address that is out. One may in each backoffMin
// after its time is up. So may a caller that it has not failed yet, while it has failed few.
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

// trialDue reports whether its time is up, and claims nothing.
func (h *health) trialDue(now int64) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.until != 0 && h.until <= now && h.probeFault == ""
}

// served notes a good answer.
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
	h.dialFault, h.responseFault, h.until, h.retryAfterEnd, h.trying, h.trials = "", "", 0, 0, false, 0
}

// failure is a bad answer, or none, to a request that reached its backend.
type failure struct {
	caller     uint64
	why        string
	retryAfter time.Duration // 0 without
}

// failed notes a failure, and avoids the address if that makes streak in a row. repeated says
// that the failure before was the same caller's, which has not been served since.
func (h *health) failed(now int64, f failure, streak int) (out, repeated bool) {
	h.mu.Lock()
	defer h.unlock()
	if h.dialFault != "" {
		h.readmitLocked()
	}
	repeated, h.last, h.lastAt = h.last == f.caller, f.caller, now
	if h.streak++; len(h.callers) < callersMin && !slices.Contains(h.callers, f.caller) {
		h.callers, h.newCallerAt = append(h.callers, f.caller), now
	}
	if h.until == 0 && (h.streak < streak || len(h.callers) < callersMin && now < h.provenUntil) {
		return false, repeated
	}
	h.responseFault = f.why
	if h.backOffLocked(now); f.retryAfter > 0 {
		h.retryAfterEnd = now + int64(min(max(f.retryAfter, backoffMin), retryAfterMax))
		h.until = h.retryAfterEnd
	}
	return true, repeated
}

// backOffLocked sets the time of the next trial. Requests that were under way when the address
// went out do not prolong it.
func (h *health) backOffLocked(now int64) {
	if h.until > now && !h.trying {
		return
	}
	h.until, h.trying = now+int64(min(backoffMin<<min(h.trials, 8), backoffMax)), false
	h.trials++
}

// notConnected notes a connection that could not be made. If only requests can show that the
// fault is over, as with a certificate, the address counts as avoided.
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

// probed notes the verdict of the probes, which is empty if they pass. The address has accepted
// their connection. That says nothing about its answers to requests.
func (h *health) probed(fault string) {
	h.mu.Lock()
	defer h.unlock()
	if h.probeFault = fault; h.dialFault != "" {
		h.readmitLocked()
	}
}

// readmit takes an avoided address back, unless it has asked for time. Its streak stays, so its
// next failure puts it out again.
func (h *health) readmit(now int64) {
	h.mu.Lock()
	defer h.unlock()
	if h.dialFault == "" && h.retryAfterEnd <= now {
		h.readmitLocked()
	}
}
