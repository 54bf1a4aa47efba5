package drill

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/sim/central"
)

// agreement is the time in which the nodes agree on a failure. Until then, each side may admit all that a
// key has left (docs/reference/key-counts.md). A key's requests begin afterwards, so that the strict bound applies.
const agreement = 6 * time.Second

// keyLimit has the original's amount with the shortest period, in requests. One key floods. The visitors
// have a key of their own or, if the limit has classes, the first class of the flooded key.
type keyLimit struct {
	policy.Limit
	plan     *Plan
	amount   policy.Amount
	period   time.Duration
	bucket   int64     // its size, or 0 for a window
	reserves []float64 // fractions, by class
}

// withAmounts returns the limits that give a key an amount by default.
func (p *Plan) withAmounts(all []policy.Limit) []policy.Limit {
	return slices.DeleteFunc(all, func(l policy.Limit) bool {
		if len(l.Default.Amounts) == 0 {
			p.note("Key limit %s is left out, because its limit is not an amount.", l.Name)
		}
		return len(l.Default.Amounts) == 0
	})
}

// newKeyLimit plans a key limit whose key can be exhausted with rate requests/s.
func (p *Plan) newKeyLimit(own policy.Limit, rate float64) *keyLimit {
	l := &keyLimit{Limit: own, plan: p, amount: own.Default.Amounts[0], reserves: []float64{1}}
	l.period = cmp.Or(l.amount.Period, 24*time.Hour) // no drill reaches the end of a day or month
	if scale := float64(max(l.most(p.length), l.Burst)) / (rate * p.length.Seconds()); scale > 1 {
		l.amount.Units, l.Burst = max(int64(math.Round(float64(l.amount.Units)/scale)), 1), int64(math.Ceil(float64(l.Burst)/scale))
	}
	if l.amount != own.Default.Amounts[0] || l.Unit != "" {
		p.note("Key limit %s is scaled down from %s to %v.", l.Name, own.Default.Amounts[0].Format(l.Unit), l.amount)
	}
	l.bucket = l.Burst
	if len(l.Classes) > 0 {
		l.bucket, l.reserves = cmp.Or(l.Burst, int64(math.Ceil(l.rate()))), nil
		for _, c := range l.Classes {
			l.reserves = append(l.reserves, float64(c.Reserve)/float64(config.Whole))
		}
	}
	p.noteDropped("Key limit "+l.Name, map[string]bool{
		"shadow": l.Shadow, "concurrent": l.Concurrent > 0, "count_status": l.CountStatus != nil, "ban": l.Ban > 0, "longer amounts": len(own.Default.Amounts) > 1,
	})
	return l
}

func (l *keyLimit) rate() float64 { return float64(l.amount.Units) / l.period.Seconds() }
func (l *keyLimit) cost() int64   { return 1 }

// most returns how many requests one central limiter admits in the time after a key's first request.
func (l *keyLimit) most(after time.Duration) int64 {
	if l.bucket > 0 {
		return l.bucket + int64(math.Ceil(l.rate()*after.Seconds()))
	}
	return l.amount.Units * int64(1+after/l.period)
}

func (l *keyLimit) describe() LimitReport {
	return LimitReport{Kind: keyLimitKind, Name: l.Name, Limit: l.amount.String(), Unit: string(config.Requests)}
}

func (l *keyLimit) configure(f *file, id string) {
	s := section{
		"name": l.Name, "per": section{"header": senderHeader}, "match": section{"query": section{"limit": id}}, "limit": l.amount.String(), "strict": l.Strict,
	}
	var classes []section
	for k, c := range l.Classes {
		classes = append(classes, section{"name": c.Name, "reserve": config.Percent(c.Reserve), "match": section{"header": section{classHeader: fmt.Sprint(k)}}})
	}
	if len(classes) > 0 {
		delete(classes[len(classes)-1], "match")
		s["classes"] = classes
	}
	if l.Burst > 0 {
		s["burst"] = l.Burst
	}
	if l.Sliding {
		s["window"] = config.Sliding
	}
	if l.Unconserved {
		s["conserved"] = false
	}
	f.keyLimits = append(f.keyLimits, s)
}

func (l *keyLimit) streams(ph *Phase) []stream {
	span := l.plan.length - agreement
	calmRate := l.rate()
	if l.bucket == 0 {
		calmRate = float64(l.amount.Units) / min(l.period, span).Seconds()
	}
	own := stream{sender: visitors, visitor: true, rate: visitorsPart * l.reserves[0] * calmRate, weights: l.plan.weights(), from: agreement, to: l.plan.length}
	if len(l.Classes) > 1 {
		own.sender = flooder
	}
	if ph.Name == calm {
		return []stream{own}
	}
	// Each side of a partition gets enough requests to use the whole amount.
	requests := 2*floodTimes*float64(l.most(span)) + 2*float64(len(l.plan.nodes))
	floods := stream{class: len(l.reserves) - 1, sender: flooder, rate: requests / span.Seconds(), weights: l.plan.weights(), from: agreement, to: l.plan.length}
	if ph.Name == flood {
		floods.weights = l.plan.only(ph.target)
	}
	return []stream{own, floods}
}

func (l *keyLimit) central() func(*request) bool {
	if l.bucket == 0 {
		opened, used := map[string]time.Duration{}, map[string]int64{}
		return func(q *request) bool {
			if used[q.sender] == 0 || q.at >= opened[q.sender]+l.period {
				opened[q.sender], used[q.sender] = q.at, 0
			}
			used[q.sender]++
			return used[q.sender] <= l.amount.Units
		}
	}
	cfg := central.Config{Burst: time.Duration(float64(l.bucket) / l.rate() * float64(time.Second))}
	for _, part := range l.reserves {
		cfg.Reserves = append(cfg.Reserves, part*l.rate())
	}
	byKey := map[string]*central.Limiter{visitors: central.New(cfg), flooder: central.New(cfg)}
	return func(q *request) bool { return byKey[q.sender].Admit(q.at, q.class, 0, 1) }
}

// fullest has one window, from the keys' first request to their last arrival.
func (l *keyLimit) fullest(ph *Phase, arrived []*request) Window {
	span, byKey := l.plan.length-agreement, map[string]int64{}
	for _, q := range arrived {
		span = max(span, q.arrivedAt-agreement)
		byKey[q.sender]++
	}
	return Window{span.Seconds(), max(byKey[visitors], byKey[flooder]), l.most(span) + l.excess(ph, span)}
}

// excess follows the exceptions in "The guarantee" of docs/reference/key-counts.md, and "The wait and
// the bound" of docs/reference/keys-file.md.
func (l *keyLimit) excess(ph *Phase, span time.Duration) (requests int64) {
	const shortPeriod = 10 * time.Second
	nodes := int64(len(l.plan.nodes))
	switch {
	case l.Strict:
		return 0
	case len(l.Classes) > 0:
		requests = 3*l.bucket + nodes
	case l.period < shortPeriod || l.bucket > 0:
		requests = l.most(0) + nodes
	}
	switch {
	case l.Unconserved && len(ph.affected) > 0:
		requests += l.most(span)
	case l.plan.cfg.Nodes.Auto() && (ph.Name == halves || ph.Name == cut): // the majority takes the parts of the nodes that it removes
		requests += int64(math.Ceil(float64(l.most(0)) * (1 - l.plan.sparedPart(ph))))
	case ph.Name == flap: // each cut is a new failure, but there are only two sides
		requests += min(int64(span/(2*flapEvery)+1)*l.most(flapEvery), l.most(span))
	case ph.Name == loss || ph.Name == deploy: // owners may respond late, or change
		requests += l.most(flapEvery) + nodes
	}
	return requests
}

// guaranteed promises nothing during a fault, because a side that lacks a key's count assumes that much is used.
func (l *keyLimit) guaranteed(ph *Phase) func(*request) bool {
	admits := l.central()
	return func(q *request) bool { return ph.inject == nil && admits(q) }
}

func (l *keyLimit) advise(ph *Phase, r Result) (text, setting string) {
	units, amount := float64(r.Fullest.Units), float64(r.CentralFullest.Units)
	got := fmt.Sprintf("a flooding key gets %.0f requests instead of %.0f", units, amount)
	margin := max(noticeable*amount, 1)
	over, under := units > amount+margin, units < amount-margin
	if !over && r.servesFewer() {
		got, under = r.comparison(), true
	}
	switch {
	case over && l.Unconserved:
		return got + ", because each side of a partition admits the whole amount", "conserved"
	case over && len(l.Classes) > 0:
		return got + ", because distant nodes decide by themselves", "node.key_wait"
	case over:
		return got + ", because nodes lack some of each other's counts", "strict"
	case !under || len(ph.affected) == 0:
	case l.Strict:
		return got + ", because a request needs a majority of the nodes", "strict"
	case !l.Unconserved:
		return got + ", because nodes that reach each other give it only their own parts", "conserved"
	}
	return "", ""
}
