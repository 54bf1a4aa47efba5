package library

import (
	"expvar"
	"flag"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/subak-io/subak/internal/sim/rig"
)

func TestARunningNodeRegistersNothingGlobally(t *testing.T) {
	open(t, single(), "ams")
	for _, path := range []string{"/", "/debug/pprof/", "/metrics", "/v1/status"} {
		if _, pattern := http.DefaultServeMux.Handler(httptest.NewRequest(http.MethodGet, path, nil)); pattern != "" {
			t.Errorf("the default mux serves %s", pattern)
		}
	}
	expect := func(kind, name string, prefixes ...string) {
		if !slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) }) {
			t.Errorf("the %s %s is registered globally", kind, name)
		}
	}
	flag.VisitAll(func(f *flag.Flag) { expect("flag", f.Name, "test.") })
	expvar.Do(func(v expvar.KeyValue) { expect("variable", v.Key, "cmdline", "memstats") })
	families, err := prometheus.DefaultGatherer.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, family := range families {
		expect("metric", family.GetName(), "go_", "process_")
	}
}

func TestNoPublicPackageLinksAPackageThatRegistersGlobally(t *testing.T) {
	// Each such package, with the only importer that it may have. The types of Prometheus and gRPC are
	// part of the API, and docs/reference/library.md names the routes that they add.
	importerOf := map[string]string{
		"net/http/pprof":         "",
		"testing":                "",
		"expvar":                 "github.com/prometheus/client_golang/prometheus",
		"golang.org/x/net/trace": "google.golang.org/grpc",
		"flag":                   "github.com/spf13/pflag",
		"github.com/prometheus/client_golang/prometheus/promauto": "",
	}
	public := []string{"../..", "../../allocator/...", "../../enforce/...", "../../gossip/..."}
	if err := rig.DependOn(public...); err != nil {
		t.Fatal(err)
	}
	const format = `{{.ImportPath}} {{join .Imports " "}}`
	out, err := exec.Command("go", append([]string{"list", "-deps", "-f", format}, public...)...).Output()
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(out)) {
		paths := strings.Fields(line)
		for _, imported := range paths[1:] {
			if allowed, registers := importerOf[imported]; registers && paths[0] != allowed {
				t.Errorf("%s imports %s", paths[0], imported)
			}
		}
	}
}
