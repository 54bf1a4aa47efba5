package adapt

import "time"

const (
	// After each 429, the next few served requests are recorded; sampled is their number. A served
	// request thus counts as evidence of a separate quota only if other requests were being
	// rejected at the time, and not merely because the origin's window was reset.
	sampled = 4
	// An attribute value that was rejected is tracked for refusedLasts. At most maxValues values
	// are tracked per attribute.
	refusedLasts, maxValues = 5 * time.Minute, 256
	// If the origin has rejected at most fewValues values of a request attribute (such as the
	// tenant), other values are assumed to be unaffected. With more rejected values, that
	// conclusion needs statistical evidence.
	fewValues = 4
	// A request attribute counts as varying if it differs from the previous request's in at least
	// the fraction 1/minorityOf of requests.
	minorityOf = 100
	// requestUnit is the fixed-point value of one request in the decaying counters.
	requestUnit = 256
)

// Refusals detects whether an origin's 429s come from quotas that apply to only some callers,
// models or routes. For each attribute of a [Scope], it checks whether requests with values that
// were never rejected continue to be served. Under a quota for all traffic, they would be rejected
// as often as the others.
//
// The zero value is ready to use. It is not safe for concurrent use.
type Refusals struct {
	// previous is the last request's scope. requests is a decaying count of all requests, and
	// changes counts, by attribute, those that differed from their predecessor.
	previous Scope
	requests int64
	changes  [attributes]int64
	faded    int64

	episode *episode // nil unless a request was refused within refusedLasts
}

// episode holds the statistics since the origin began to send 429s.
type episode struct {
	began, last, faded int64
	toSample           int
	attributes         [attributes]attribute
}

// attribute divides the values of one request attribute into those that were rejected and those
// that were always served (spared).
type attribute struct {
	refusedAt map[uint32]int64
	servedOf  map[uint32]int64 // spared.served, broken down by attribute value
	// refused counts the responses for values that had already been rejected when the response
	// arrived, and spared counts those for all other values.
	refused, spared struct{ served, throttled int64 }
}

// Served notes a request that was served.
func (r *Refusals) Served(now int64, s *Scope) {
	r.note(now, s)
	if !r.Sampling() {
		return
	}
	r.episode.toSample--
	for i, value := range s {
		r.episode.attributes[i].serve(value)
	}
}

// Sampling reports whether the next served request will be used as evidence. A caller that computes
// a scope only for [Refusals.Served] may skip that call while Sampling is false.
func (r *Refusals) Sampling() bool { return r.episode != nil && r.episode.toSample > 0 }

// Refused records a 429, and reports whether the quota behind it applies to only some requests.
func (r *Refusals) Refused(now int64, s *Scope) (partial bool) {
	r.note(now, s)
	if r.episode == nil {
		r.episode = &episode{began: now, faded: now}
	}
	e := r.episode
	e.last, e.toSample = now, sampled
	// Evidence decays only while 429s arrive, so it is still available when the origin's next
	// window is exhausted.
	due := time.Duration(now-e.faded) >= time.Second
	if due {
		e.faded = now
	}
	for i, value := range s {
		a := &e.attributes[i]
		if due {
			a.fade(now)
		}
		a.refuse(now, value)
		if !partial {
			// The requests differ in this attribute, but only one of its values gets 429s.
			singledOut := len(a.refusedAt) == 1 && r.varies(i)
			partial = singledOut || a.sparesOthers()
		}
	}
	return partial
}

// Untried reports whether the origin might accept a request although it is rejecting others. That
// is so if, for some attribute such as the tenant, only a few values have been rejected and the
// request has another value.
func (r *Refusals) Untried(s *Scope) bool {
	for i := 0; r.episode != nil && i < attributes; i++ {
		refused := r.episode.attributes[i].refusedAt
		if _, tried := refused[s[i]]; !tried && len(refused) <= fewValues {
			return true
		}
	}
	return false
}

// undecided reports whether the origin's 429s began too recently to show if they apply to all
// requests or only to some.
func (r *Refusals) undecided(now int64) bool {
	const evidenceTakes = 3 * time.Second
	if r.episode == nil || time.Duration(now-r.episode.began) >= evidenceTakes {
		return false
	}
	for i := range attributes {
		if r.varies(i) && len(r.episode.attributes[i].refusedAt) <= 2*fewValues {
			return true
		}
	}
	return false
}

// maySpareSome reports whether, for some attribute, requests with values that were never rejected
// have mostly been served. That is far weaker evidence than [attribute.sparesOthers] requires.
func (r *Refusals) maySpareSome() bool {
	for i := 0; r.episode != nil && i < attributes; i++ {
		if spared := r.episode.attributes[i].spared; spared.served > 0 && spared.served >= spared.throttled {
			return true
		}
	}
	return false
}

func (r *Refusals) note(now int64, s *Scope) {
	if r.episode != nil && time.Duration(now-r.episode.last) > refusedLasts {
		r.episode = nil
	}
	if time.Duration(now-r.faded) >= time.Second {
		r.faded, r.requests = now, fade(r.requests)
		for i, n := range r.changes {
			r.changes[i] = fade(n)
		}
	}
	for i, value := range s {
		if r.requests > 0 && value != r.previous[i] {
			r.changes[i] += requestUnit
		}
	}
	r.previous, r.requests = *s, r.requests+requestUnit
}

func (r *Refusals) varies(attribute int) bool {
	return r.changes[attribute] > 0 && minorityOf*r.changes[attribute] >= r.requests
}

// alike reports whether the recent requests have (nearly) identical attributes.
func (r *Refusals) alike() bool {
	for i := range attributes {
		if r.varies(i) {
			return false
		}
	}
	return true
}

func fade(n int64) int64 { return n * 15 / 16 }

func (a *attribute) serve(value uint32) {
	if _, refused := a.refusedAt[value]; refused {
		a.refused.served += requestUnit
		return
	}
	a.spared.served += requestUnit
	if len(a.servedOf) < maxValues {
		a.servedOf[value] += requestUnit
	}
}

func (a *attribute) refuse(now int64, value uint32) {
	if a.refusedAt == nil {
		a.refusedAt, a.servedOf = map[uint32]int64{value: now}, map[uint32]int64{}
	}
	if _, refused := a.refusedAt[value]; refused {
		a.refusedAt[value] = now
		a.refused.throttled += requestUnit
		return
	}
	// The origin has rejected this attribute value for the first time. Its earlier served requests
	// therefore no longer count as evidence that some values are exempt from the quota.
	a.spared.served, a.spared.throttled = max(0, a.spared.served-a.servedOf[value]), a.spared.throttled+requestUnit
	delete(a.servedOf, value)
	if len(a.refusedAt) < maxValues {
		a.refusedAt[value] = now
	}
}

// sparesOthers reports whether requests with previously unrejected attribute values have had far
// fewer 429s than they would get if one quota applied to all values.
func (a *attribute) sparesOthers() bool {
	due := Scale(a.spared.served+a.spared.throttled, ratio(a.refused.throttled, a.refused.served+a.refused.throttled))
	return due >= 5*requestUnit+3*a.spared.throttled
}

func (a *attribute) fade(now int64) {
	for _, n := range [...]*int64{&a.refused.served, &a.refused.throttled, &a.spared.served, &a.spared.throttled} {
		*n = fade(*n)
	}
	for value, n := range a.servedOf {
		a.servedOf[value] = fade(n)
		if n < requestUnit/4 {
			delete(a.servedOf, value)
		}
	}
	for value, at := range a.refusedAt {
		if time.Duration(now-at) > refusedLasts {
			delete(a.refusedAt, value)
		}
	}
}
