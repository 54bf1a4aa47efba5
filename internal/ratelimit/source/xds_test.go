package source

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	discovery "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	conf "github.com/envoyproxy/go-control-plane/ratelimit/config/ratelimit/v3"
	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/subak-io/subak/internal/ratelimit/tree"
)

func domain(name string, keys ...string) *conf.RateLimitConfig {
	c := &conf.RateLimitConfig{Name: name, Domain: name}
	for _, key := range keys {
		c.Descriptors = append(c.Descriptors, &conf.RateLimitDescriptor{Key: key, RateLimit: &conf.RateLimitPolicy{Unit: conf.RateLimitUnit_HOUR, RequestsPerUnit: 3}})
	}
	return c
}

func asIs(*XDS) {}

// wantDomains checks the next call of apply.
func (p *controlPlane) wantDomains(want ...string) *tree.Tree {
	p.t.Helper()
	got := p.verdicts.await(p.t, nil)
	if got.err != nil || got.tree == nil || !slices.Equal(got.tree.Domains(), want) {
		p.t.Fatalf("got domains %v and error %v, want %v", got.tree.Domains(), got.err, want)
	}
	return got.tree
}

func (p *controlPlane) awaitAck(version string) {
	p.t.Helper()
	p.requests.await(p.t, func(r *discovery.DiscoveryRequest) bool { return r.VersionInfo == version && r.ErrorDetail == nil })
}

func TestEachNewSnapshotReplacesTheLastAndIsAcknowledged(t *testing.T) {
	p, _ := started(t, func(c *XDS) {
		c.Address = "127.0.0.1:0"
		c.Metadata = map[string]string{"zone": "a"}
		c.Headers = map[string]string{"Authorization": "open"}
	})
	if node := p.requests.await(t, nil).Node; node.Id != "limiter" || node.Metadata.AsMap()["zone"] != "a" {
		t.Errorf("the server saw the node %v", node)
	}
	if got := p.headers.await(t, nil).Get("authorization"); !slices.Equal(got, []string{"open"}) {
		t.Errorf("the server saw the header %q", got)
	}
	p.set("1", domain("a", "user"), domain("b"))
	if l := p.wantDomains("a", "b").Match("a", []tree.Entry{{Key: "user", Value: "x"}}).Limit; l == nil || l.Requests != 3 || l.Unit != tree.Hour {
		t.Errorf("got the limit %+v, want 3 an hour", l)
	}
	p.awaitAck("1")
	p.set("2", domain("b"), domain("a", "user")) // the same resources in another order
	p.awaitAck("2")
	p.set("3", domain("b"))
	p.wantDomains("b")
	p.set("4")
	p.wantDomains()
}

func TestABadSnapshotIsRefusedWithItsCauseAndWithoutSpinning(t *testing.T) {
	const wait = 30 * time.Millisecond
	p, _ := started(t, func(c *XDS) { c.RetryMin = wait })
	p.set("1", domain("a"))
	p.wantDomains("a")
	p.awaitAck("1")
	begun := time.Now()
	p.set("2", domain("a"), domain("b", "user", "user"))
	const cause = `xDS resource "b": descriptor "b.user" is also in`
	if got := p.verdicts.await(t, nil); got.tree != nil || !strings.Contains(fmt.Sprint(got.err), cause) {
		t.Errorf("got %v, want no tree and %s", got, cause)
	}
	for range 4 {
		if r := p.requests.await(t, nil); r.VersionInfo != "1" || !strings.Contains(r.ErrorDetail.GetMessage(), cause) {
			t.Fatalf("the server got %v", r)
		}
	}
	if took := time.Since(begun); took < 3*wait {
		t.Errorf("four refusals came within %v", took)
	}
	p.set("3", domain("a"))
	p.wantDomains("a") // also shows that the repeated rejections did not call apply
	p.awaitAck("3")
}

func TestARestartedServerIsFollowedWithRenewedCertificates(t *testing.T) {
	p, _ := started(t, asIs)
	p.set("1", domain("a"))
	p.wantDomains("a")
	p.stop()
	p.logs.await(t, func(line string) bool { return strings.Contains(line, "no connection") })
	ca := issue("next authority", nil)
	p.serve(ca)
	p.set("1", domain("b"))
	p.trust(ca, ca)
	p.wantDomains("b")

	p.stop()
	p.serve(ca)
	p.set("1")
	p.wantDomains()
}

func TestNoSnapshotIsAppliedWithoutMutualTrust(t *testing.T) {
	ca, other := issue("authority", nil), issue("other", nil)
	for name, c := range map[string]struct {
		spoil func(*controlPlane)
		want  string
	}{
		"an unknown server": {func(p *controlPlane) { p.trust(ca, other) }, "unknown authority"},
		"another name":      {func(p *controlPlane) { p.cfg.ServerName = "elsewhere" }, "not elsewhere"},
		"an unknown client": {func(p *controlPlane) { p.trust(other, ca) }, ""}, // the server closes the connection, and the error text varies
		"a missing key":     {func(p *controlPlane) { p.cfg.KeyFile += ".gone" }, "tls.key.gone"},
	} {
		t.Run(name, func(t *testing.T) {
			p := newControlPlane(t)
			p.trust(ca, ca)
			p.serve(ca)
			p.set("1", domain("a"))
			c.spoil(p)
			p.follow()
			if line := p.logs.await(t, func(line string) bool { return strings.Contains(line, "no connection") }); !strings.Contains(line, c.want) {
				t.Errorf("the log has %s, want %s", line, c.want)
			}
		})
	}
}

func TestLargeSnapshotsPassUpToTheBound(t *testing.T) {
	large := domain("a")
	for i := range 5000 {
		large.Descriptors = append(large.Descriptors, &conf.RateLimitDescriptor{Key: fmt.Sprintf("%01000d", i)})
	}
	p := newControlPlane(t)
	p.cfg.TLS = false
	p.serve(nil)
	p.set("1", large)
	p.follow()
	p.wantDomains("a")

	p, _ = started(t, func(c *XDS) { c.MaxBytes = 1000 })
	p.set("1", domain("a", strings.Repeat("k", 1000)))
	if err := p.verdicts.await(t, nil).err; !strings.Contains(fmt.Sprint(err), "larger than max") {
		t.Errorf("got %v, want the size as the cause", err)
	}
}

func encoded(resources ...proto.Message) []byte {
	r := &discovery.DiscoveryResponse{}
	for _, m := range resources {
		r.Resources = append(r.Resources, mustValue(anypb.New(m)))
	}
	return mustValue(proto.Marshal(r))
}

func decoded(b []byte) ([]tree.File, error) {
	var r response
	if err := r.decode(b); err != nil {
		return nil, err
	}
	return r.files()
}

// everyField returns a configuration that sets every field. Quota mode, metadata and the week unit
// are set by number, because the last release of the generated code lacks them.
func everyField() *conf.RateLimitConfig {
	quota := &conf.RateLimitDescriptor{Key: "q", RateLimit: &conf.RateLimitPolicy{Unlimited: true}}
	quota.ProtoReflect().SetUnknown([]byte{7 << 3, 1})
	top := &conf.RateLimitDescriptor{
		Key: "k", Value: "v", ShadowMode: true,
		RateLimit:   &conf.RateLimitPolicy{Unit: 7, RequestsPerUnit: 1<<32 - 1, Name: "l", Replaces: []*conf.RateLimitReplace{{Name: "a"}, {Name: "b"}}},
		Descriptors: []*conf.RateLimitDescriptor{quota, {Key: "m", DetailedMetric: true}},
	}
	metadata := mustValue(proto.Marshal(mustValue(structpb.NewStruct(map[string]any{"tier": []any{1, "x"}}))))
	top.ProtoReflect().SetUnknown(put(put(nil, 8, metadata), 99, "of a later version"))
	return &conf.RateLimitConfig{Name: "n", Domain: "d", Descriptors: []*conf.RateLimitDescriptor{top}}
}

func TestEveryFieldOfTheMessagesIsRead(t *testing.T) {
	want := []tree.File{{Name: `xDS resource "n"`, Domain: "d", Descriptors: []tree.Descriptor{{
		Key: "k", Value: "v", Shadow: true, Metadata: map[string]any{"tier": []any{1.0, "x"}},
		RateLimit: &tree.RateLimit{Unit: "WEEK", Requests: 1<<32 - 1, Name: "l", Replaces: []string{"a", "b"}},
		Descriptors: []tree.Descriptor{
			{Key: "q", Quota: true, RateLimit: &tree.RateLimit{Unlimited: true}}, {Key: "m", DetailedMetric: true},
		},
	}}}}
	if diff := cmp.Diff(want, mustValue(decoded(encoded(everyField())))); diff != "" {
		t.Error(diff)
	}
	for number, name := range conf.RateLimitUnit_name {
		if got := tree.Unit(number).String(); got != name {
			t.Errorf("unit %d is %s, want %s", number, got, name)
		}
	}
}

func TestAnUnreadableResourceIsRejectedByName(t *testing.T) {
	deep, odd := domain("a", "k"), domain("a", "k")
	for range tree.MaxDepth {
		deep.Descriptors = []*conf.RateLimitDescriptor{{Key: "k", Descriptors: deep.Descriptors}}
	}
	odd.Descriptors[0].RateLimit.Unit = 257
	for want, m := range map[string]proto.Message{
		`"a": descriptors are nested`: deep,
		`"a": "257" is not a unit`:    odd,
		`"a": the limit has no unit`:  &conf.RateLimitConfig{Name: "a", Domain: "a", Descriptors: []*conf.RateLimitDescriptor{{Key: "k", RateLimit: &conf.RateLimitPolicy{}}}},
		"google.protobuf.Struct":      &structpb.Struct{},
	} {
		files, err := decoded(encoded(m))
		if err == nil {
			_, err = tree.New(files, false)
		}
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func FuzzNoResponsePanics(f *testing.F) {
	f.Add(encoded(everyField(), domain("a", "k")))
	f.Fuzz(func(_ *testing.T, b []byte) {
		if files, err := decoded(b); err == nil {
			tree.New(files, true)
		}
	})
}
