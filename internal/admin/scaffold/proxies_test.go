package scaffold

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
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

func TestTheFileListsTrustedPeersOnlyIfOtherMachinesCanSendChecks(t *testing.T) {
	for listen, want := range map[string]bool{"127.0.0.1:8081": false, "10.0.0.1:8081": true} {
		setup, err := New(Options{Answers{Proxy: "caddy", Listen: listen}, false, allFree})
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Contains(fmt.Sprint(setup.Files), "trusted_peers:"); got != want {
			t.Errorf("%s: the files are %v", listen, setup.Files)
		}
	}
}

func TestAProxyAsTheJobMeansTheDefaultJobAtThatProxy(t *testing.T) {
	for _, proxy := range snippet.Proxies() {
		got, err := New(Options{Answers{JobName: proxy, Classes: "a,b", ClassHeader: "X-Plan"}, false, allFree})
		want, _ := New(Options{Answers{Proxy: proxy, Classes: "a,b", ClassHeader: "X-Plan"}, false, allFree})
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, %v; want %+v", proxy, got, err, want)
		}
	}
}

func TestACacheAsTheProxyLeadsToItsGuide(t *testing.T) {
	for _, cache := range []string{"Varnish", "trafficserver"} {
		_, err := New(Options{Answers{Proxy: cache}, false, allFree})
		if wrong, ok := errors.AsType[*AnswerError](err); !ok || !strings.Contains(wrong.Fix, "docs/guides/caches.md") {
			t.Errorf("%s: got %v", cache, err)
		}
	}
}

func TestEachSetupGetsHeaderNamesOfItsOwn(t *testing.T) {
	eachJobAtEachProxy(t, func(t *testing.T, a Answers) {
		first, _ := New(Options{a, false, allFree})
		second, _ := New(Options{a, false, allFree})
		if hasHeader := a[JobName] == limitJob || a[JobName] == "fair"; (first.Files[0] != second.Files[0]) != hasHeader {
			t.Errorf("two runs wrote\n%s\nand\n%s", first.Files[0].Text, second.Files[0].Text)
		}
	})
}
