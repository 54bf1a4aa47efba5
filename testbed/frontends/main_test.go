//go:build linux && frontends

package frontends

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"testing"

	"github.com/subak-io/subak/testbed/fleet"
	"github.com/subak-io/subak/testbed/wan"
)

var (
	update       = flag.Bool("update", false, "write the cells that ran into the manual, instead of into its copy in bin/reports")
	nodesFlag    = flag.String("nodes", "", "the absolute path of another executable for the nodes")
	snippetsFlag = flag.String("snippets", "", "the absolute path of another executable that writes the proxies' files")
)

func TestMain(m *testing.M) {
	if os.Getenv(applicationVariable) != "" {
		exitOn(runApplication(os.Args[1:]))
		return
	}
	fleet.Main(m, wan.Isolate)
}

func TestPromises(t *testing.T) {
	shared := newComputer(t)
	generator := cmp.Or(*snippetsFlag, fleet.Binary())
	results := &table{}
	page := reportPage
	if *update {
		page = manualPage
	}
	t.Cleanup(func() { must(t, results.write(manualPage, page)) })
	for _, d := range distances() {
		t.Run(d.name, func(t *testing.T) {
			t.Parallel()
			for _, f := range frontends() {
				t.Run(f.name, func(t *testing.T) {
					t.Parallel()
					checkPromises(t, deployment{computer: shared, distance: d, frontend: f, generator: generator}, results)
				})
			}
		})
	}
}

// checkPromises runs the selected promises in turn. Consecutive promises with the same policy share a
// cluster, until one of them fails and may have left it damaged.
func checkPromises(t *testing.T, d deployment, results *table) {
	owner := t
	c := &cluster{}
	defer func() { c.close() }()
	for _, p := range promises() {
		if p.needsProcess && d.frontend.mock != nil {
			continue
		}
		t.Run(p.name, func(t *testing.T) {
			figure := "no result"
			defer func() {
				if !t.Skipped() {
					results.set(cell{d.distance.title, d.frontend.title, p.name}, figure, t.Failed())
				}
				if t.Failed() || t.Skipped() {
					c.report(t)
					c.close()
					c = &cluster{}
				}
			}()
			if c.policy != p.policy {
				c.close()
				c = &cluster{deployment: d, policy: p.policy, owner: owner}
				c.start(t)
			}
			figure = p.check(t, c)
			t.Logf("%s: %s", t.Name(), figure)
		})
	}
}

func exitOn(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
