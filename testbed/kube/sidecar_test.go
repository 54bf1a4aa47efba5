//go:build kube

package kube

import (
	"net/http"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"
)

// A kubelet starts the worker as soon as the sidecar's startup probe has passed.
func TestTheFirstCallOfEachWorkerIsServed(t *testing.T) {
	t.Parallel()
	sidecar, err := os.ReadFile(chart + "/examples/sidecar.yaml")
	check(err)
	withoutWait := valuesFile(t, regexp.MustCompile(`(?m)^ +wait: .*\n`).ReplaceAllString(string(sidecar), ""))
	for name, values := range map[string][]string{
		"low-limit":  {example("sidecar"), "--set=config.budgets[0].limit=60/min"},
		"no-wait":    {withoutWait},
		"deployment": {withoutWait, "--set=config.nodes=auto"},
		"annotated":  {withoutWait, "--set=config.membership.without_majority=refuse"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRelease(t, "workers-"+name, "restricted")
			r.helm("install", append(values, chart, "--no-hooks", "--disable-openapi-validation")...)
			r.runWorkers()
		})
	}
}

func (r release) runWorkers() {
	var workers sync.WaitGroup
	defer workers.Wait()
	started := map[*pod]bool{}
	r.await("three sidecars run", func() bool {
		for _, p := range r.nodes() {
			if !started[p] {
				started[p] = true
				workers.Go(func() { callAfterStartup(r.T, p) })
			}
		}
		return len(started) == 3
	})
	r.annotate() // only pods without a witness read it
}

func callAfterStartup(t *testing.T, p *pod) {
	began := time.Now()
	for ; !p.probe("startupProbe"); time.Sleep(5 * time.Millisecond) {
		if time.Since(began) > patience {
			t.Errorf("the startup probe of %s does not pass", p.name)
			return
		}
	}
	t.Logf("the startup probe of %s has passed after %v", p.name, time.Since(began))
	worker := clientOn(p.host)
	worker.Timeout = patience // the call may wait for its turn
	response, err := worker.Get("http://127.0.0.1:8080/")
	if err != nil {
		t.Error(err)
		return
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		t.Errorf("the first call in %s gets %s", p.name, response.Status)
	}
}

func TestASidecarThatMayGetItsLimitsFromAnotherContainerDoesNotDelayIt(t *testing.T) {
	t.Parallel()
	out := workload(t, "sidecar", `--set-json=config.envoy=[{"name":"e","listen":"127.0.0.1:8081","ratelimit":{"xds":{"address":"127.0.0.1:18000"}}}]`)
	if path := parse(strings.TrimPrefix(out, "---\n")).list("spec.template.spec.initContainers")[0].text("startupProbe.httpGet.path"); path != "/healthz" {
		t.Errorf("the other containers wait for %s", path)
	}
}
