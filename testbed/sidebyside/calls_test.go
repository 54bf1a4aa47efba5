//go:build sidebyside

package sidebyside

import (
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	common "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/subak-io/subak/internal/ratelimit/tree"
)

// corpus is the set of rate limit configuration files that both services read.
type corpus struct {
	tree  *tree.Tree
	paths []path
	of    map[string][]path // by domain
}

// path is the chain of nested descriptors from a domain to one of its descriptors.
type path struct {
	domain string
	steps  []*tree.Descriptor
}

var domainLine = regexp.MustCompile(`(?m)^( *domain:).*$`)

// gather copies the valid configuration files from dirs to the directory to. It appends a number to
// duplicate domain names.
func gather(t *testing.T, to string, dirs []string) *corpus {
	check(t, os.Mkdir(to, 0o700))
	c, refused := &corpus{of: map[string][]path{}}, 0
	var files []tree.File
	for _, dir := range dirs {
		check(t, filepath.WalkDir(dir, func(name string, _ fs.DirEntry, err error) error {
			if ext := filepath.Ext(name); err != nil || ext != ".yaml" && ext != ".yml" {
				return err
			}
			text, err := os.ReadFile(name)
			check(t, err)
			f, err := tree.Parse(tree.Source{Name: name, Text: text})
			if err == nil {
				_, err = tree.New([]tree.File{f}, false)
			}
			if err != nil {
				refused++
				return nil
			}
			if slices.ContainsFunc(files, func(o tree.File) bool { return o.Domain == f.Domain }) {
				text = domainLine.ReplaceAll(text, fmt.Appendf(nil, "$1 domain-%d", len(files)))
				f, err = tree.Parse(tree.Source{Name: name, Text: text})
				check(t, err)
			}
			files = append(files, f)
			c.add(path{domain: f.Domain}, f.Descriptors)
			return os.WriteFile(filepath.Join(to, fmt.Sprintf("%d.yaml", len(files))), text, 0o600)
		}))
	}
	var err error
	c.tree, err = tree.New(files, false)
	check(t, err)
	t.Logf("%d files with %d ends of paths; %d invalid files are left out", len(files), len(c.paths), refused)
	return c
}

func (c *corpus) add(parent path, list []tree.Descriptor) {
	for i := range list {
		d := &list[i]
		p := path{parent.domain, append(slices.Clone(parent.steps), d)}
		if d.RateLimit != nil || len(d.Descriptors) == 0 {
			c.paths, c.of[p.domain] = append(c.paths, p), append(c.of[p.domain], p)
		}
		c.add(p, d.Descriptors)
	}
}

// caller generates random rate limit requests.
type caller struct {
	*rand.Rand
	refunds bool
	era     int // part of each descriptor value, so that fresh counters keep appearing
}

func (r *caller) percent(n int) bool { return r.IntN(100) < n }

func (c *corpus) calls(seed uint64, n int, refunds bool) (calls []*rls.RateLimitRequest) {
	r := &caller{Rand: rand.New(rand.NewPCG(seed, 0)), refunds: refunds}
	for i := range n {
		r.era = i / 2000
		call := &rls.RateLimitRequest{Domain: c.paths[r.IntN(len(c.paths))].domain}
		if r.percent(10) {
			call.Domain = "features"
		}
		paths := c.of[call.Domain]
		for range 1 + r.IntN(2)*r.IntN(4) {
			call.Descriptors = append(call.Descriptors, r.descriptor(paths[r.IntN(len(paths))]))
		}
		if r.percent(30) {
			call.HitsAddend = 1 + r.Uint32N(4)
		}
		switch r.IntN(500) {
		case 0:
			call.Domain = ""
		case 1:
			call.Descriptors = nil
		case 2, 3, 4:
			call.Domain = "unheard-of"
		}
		calls = append(calls, call)
	}
	return calls
}

func (r *caller) value() string { return fmt.Sprintf("v%d.%d", r.era, r.IntN(3)) }

func (r *caller) descriptor(p path) *common.RateLimitDescriptor {
	d := &common.RateLimitDescriptor{}
	for _, step := range p.steps {
		e := &common.RateLimitDescriptor_Entry{Key: step.Key, Value: strings.ReplaceAll(step.Value, "*", r.value())}
		switch {
		case step.Value == "" || r.percent(3):
			e.Value = r.value()
		case r.percent(1):
			e.Key = "unheard-of"
		case r.percent(5):
			e.Value = strings.ReplaceAll(step.Value, "*", "")
		}
		d.Entries = append(d.Entries, e)
	}
	if r.percent(2) {
		d.Entries = d.Entries[:len(d.Entries)-1]
	} else if r.percent(2) {
		d.Entries = append(d.Entries, &common.RateLimitDescriptor_Entry{Key: "further", Value: r.value()})
	}
	if r.percent(5) {
		d.Limit = &common.RateLimitDescriptor_RateLimitOverride{RequestsPerUnit: 10 * r.Uint32N(20), Unit: typev3.RateLimitUnit(1 + r.IntN(6))}
	}
	if r.percent(15) {
		d.HitsAddend = wrapperspb.UInt64([]uint64{0, 0, 1, 2, 7, 50}[r.IntN(6)])
	}
	d.IsNegativeHits = r.percent(3) && r.refunds
	return d
}

// single returns a request with one descriptor of one entry.
func single(domain, key, value string, hits int64) *rls.RateLimitRequest {
	return &rls.RateLimitRequest{Domain: domain, Descriptors: []*common.RateLimitDescriptor{{
		Entries: []*common.RateLimitDescriptor_Entry{{Key: key, Value: value}}, HitsAddend: wrapperspb.UInt64(uint64(hits)),
	}}}
}
