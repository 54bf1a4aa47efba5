package quota

import (
	"cmp"
	"fmt"
)

// The default bounds on buckets grow with the classes that proxies use, because each proxy needs a
// bucket for each class and cost. Only configured classes count, so a client cannot raise a bound
// beyond what the configuration needs.
const (
	bucketsBase, bucketsPerClass       = 1024, 4
	allBucketsBase, allBucketsPerClass = 1 << 14, 64
)

func (p *planner) bucketsMax() int {
	return cmp.Or(p.cfg.Buckets, min(bucketsBase+bucketsPerClass*len(p.pools), reportsEach))
}

func (p *planner) allBucketsMax() int {
	return cmp.Or(p.cfg.AllBuckets, allBucketsBase+allBucketsPerClass*len(p.pools))
}

// hasSpaceForStream reports whether one more Envoy or proxy is allowed beside count others.
func (p *planner) hasSpaceForStream(count int) bool {
	if count < p.cfg.Streams {
		return true
	}
	p.counters.refused++
	p.reportFull(fmt.Sprintf("the node already serves %d proxies", p.cfg.Streams))
	return false
}

// hasSpaceForBucket reports whether st may have one more bucket. If not, it sets st.full.
func (p *planner) hasSpaceForBucket(st *stream) bool {
	if len(st.subs) < p.bucketsMax() && p.buckets < p.allBucketsMax() {
		return true
	}
	p.counters.refused++
	if st.full == "" { // report once for each message, which can have thousands of buckets
		st.full = fmt.Sprintf("the node keeps at most %d buckets for all proxies", p.allBucketsMax())
		if len(st.subs) >= p.bucketsMax() {
			st.full = fmt.Sprintf("the node keeps at most %d buckets for one proxy", p.bucketsMax())
		}
		p.reportFull(st.full)
	}
	return false
}

func (p *planner) reportFull(problem string) {
	if p.onFull != nil {
		p.onFull(problem)
	}
}
