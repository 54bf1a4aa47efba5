package scaffold

import (
	"fmt"
	"net/netip"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/admin/snippet"
)

// eachJobAtEachProxy runs f with the answers for every supported pair.
func eachJobAtEachProxy(t *testing.T, f func(*testing.T, Answers)) {
	for _, job := range Jobs() {
		for _, proxy := range snippet.Proxies() {
			if !slices.Contains(job.Asks, Proxy) || job.Name == "edge" && proxy == "envoy" {
				continue
			}
			a := Answers{JobName: job.Name, Proxy: proxy}
			if job.Name == limitJob {
				a[Classes] = "paid=70%,free=30%"
				a[Each] = "100k/month"
			}
			t.Run(job.Name+" at "+proxy, func(t *testing.T) { f(t, a) })
		}
	}
}

func TestAJobHasTheSameLimitsAtEveryProxy(t *testing.T) {
	eachJobAtEachProxy(t, func(t *testing.T, a Answers) {
		proxy := a[Proxy]
		for _, nodes := range []string{"1", "3", "10.0.0.1,fra.example", "fd00::1,fd00::2"} {
			a[Nodes], a[Proxy] = nodes, none
			want := loadAll(t, Options{a, false, allFree})[0]
			a[Proxy] = proxy
			got := loadAll(t, Options{a, false, allFree})[0]
			if !reflect.DeepEqual(got.Specs(), want.Specs()) || len(got.KeyLimits) != len(want.KeyLimits) {
				t.Errorf("on %s: budgets %+v, key limits %+v", nodes, got.Specs(), got.KeyLimits)
			}
			for _, w := range got.Warnings() {
				if !strings.Contains(w, "let your proxy overwrite them") {
					t.Errorf("on %s: %s", nodes, w)
				}
			}
			if _, err := snippet.Write(proxy, got, snippet.Options{Module: "/m.lua"}); err != nil {
				t.Errorf("on %s: %v", nodes, err)
			}
		}
	})
}

// Fewer nodes get the same ports as the first of these.
func TestASnippetNamesNoPortOfANodeButItsFrontend(t *testing.T) {
	eachJobAtEachProxy(t, func(t *testing.T, a Answers) {
		a[Nodes] = strconv.Itoa(maxLocalNodes)
		nodes := loadAll(t, Options{a, false, allFree})
		s, err := snippet.Write(a[Proxy], nodes[0], snippet.Options{Module: "/m.lua"})
		if err != nil {
			t.Fatal(err)
		}
		for i, n := range nodes {
			addresses := []netip.AddrPort{n.Gossip.Listen, netip.MustParseAddrPort(n.Admin.Listen.Address)}
			if i > 0 && len(n.Listeners) > 0 {
				addresses = append(addresses, n.Listeners[0].Listen)
			}
			for _, at := range addresses {
				if regexp.MustCompile(fmt.Sprintf(`(127\.0\.0\.1|//):%d\b`, at.Port())).MatchString(s.Text) {
					t.Errorf("both the proxy and %s use %v", n.Node.Name, at)
				}
			}
		}
	})
}

func TestTheStepsSayHowToOverwriteAHeaderThatClientsMustNotChoose(t *testing.T) {
	eachJobAtEachProxy(t, func(t *testing.T, a Answers) {
		setup, err := New(Options{a, false, allFree})
		if err != nil {
			t.Fatal(err)
		}
		_, advice, got := strings.Cut(fmt.Sprint(setup.Steps), "To do so")
		header, want := map[string]string{limitJob: "X-Class", "fair": "X-Tenant"}[a[JobName]]
		if got != want || !strings.Contains(advice, header) {
			t.Errorf("the steps are %v", setup.Steps)
		}
	})
}

func TestAProxyAsTheJobMeansTheDefaultJobAtThatProxy(t *testing.T) {
	for _, proxy := range snippet.Proxies() {
		got, err := New(Options{Answers{JobName: proxy, Classes: "a,b"}, false, allFree})
		want, _ := New(Options{Answers{Proxy: proxy, Classes: "a,b"}, false, allFree})
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, %v; want %+v", proxy, got, err, want)
		}
	}
}
