//go:build upgrade

package upgrade

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/frozen"
)

// leaves lists the scalars of a JSON text as path=value.
func leaves(t *testing.T, text string) (all []string) {
	var walk func(path string, v any)
	walk = func(path string, v any) {
		switch v := v.(type) {
		case map[string]any:
			for key, inner := range v {
				walk(path+"."+key, inner)
			}
		case []any:
			for _, inner := range v {
				walk(path+"[]", inner)
			}
		default:
			value, _ := json.Marshal(v)
			all = append(all, path+"="+string(value))
		}
	}
	var v any
	must(t, json.Unmarshal([]byte(text), &v))
	walk("", v)
	return all
}

// The example configuration sets every field, and the short one leaves the fields at their
// defaults.
func TestAPIKeepsTheMeaningOfConfigurationFiles(t *testing.T) {
	old := lastRelease(t)
	example := regexp.MustCompile(`[\w+/]{43}=`).ReplaceAllString(run(t, old.binary, "config", "example"), rig.NewKey()) // as its comment demands
	for _, text := range []string{example, `
cluster: {name: edge, single: true}
nodes: [{name: ams}]
budgets: [{name: origin, limit: 1.500/s, classes: [{name: high, reserve: 60%}, {name: low, reserve: 40%}]}]
listeners: [{name: edge, listen: "127.0.0.1:8080", check: {enabled: true}, default: {budget: origin, class: low}}]
`} {
		keepsMeaning(t, old, text)
	}
}

func keepsMeaning(t *testing.T, old release, text string) {
	file := filepath.Join(t.TempDir(), "subak.yaml")
	must(t, os.WriteFile(file, []byte(text), 0o600))
	run(t, present, "config", "check", file)
	args := []string{"config", "print", "--json", file}
	kept(t, "configuration values", leaves(t, run(t, old.binary, args...)), leaves(t, run(t, present, args...)))
}

// Most users' configuration files are derived from those that a release's manual shows or its subak
// init writes.
func TestAPIKeepsTheMeaningOfTheFilesThatTheReleaseTaught(t *testing.T) {
	old := lastRelease(t)
	compared := 0
	for _, dir := range slices.Concat(filesOfTheManual(t, old), filesOfInit(t, old)) {
		before, err := printConfig(old.binary, dir)
		if err != nil { // a fragment, or a file that needs a second file
			continue
		}
		binary, err := filepath.Abs(present)
		must(t, err)
		_, err = config.LoadShared([]string{filepath.Join(dir, "subak.yaml")}, []string{frozen.ProviderKey}, nil)
		must(t, frozen.NameProxies(err))
		if _, err := printConfig(old.binary, dir); err != nil {
			t.Fatalf("after the upgrade's edits, a rollback refuses (%v):\n%s", err, read(t, filepath.Join(dir, "subak.yaml")))
		}
		after, err := printConfig(binary, dir)
		if err != nil {
			t.Fatalf("this tree refuses (%v):\n%s", err, read(t, filepath.Join(dir, "subak.yaml")))
		}
		kept(t, "values of "+filepath.Base(dir), leaves(t, before), leaves(t, after))
		compared++
	}
	t.Logf("compared %d files", compared)
	if compared < 2 {
		t.Error("the release has more valid files than that")
	}
}

// printConfig returns the values of the file subak.yaml in dir, as JSON.
func printConfig(binary, dir string) (string, error) {
	cmd := exec.Command(binary, "config", "print", "--json", "subak.yaml")
	cmd.Dir, cmd.Env = dir, append(rig.CleanEnv(), frozen.ProviderKey)
	if text, _ := os.ReadFile(filepath.Join(dir, "subak.yaml")); strings.Contains(string(text), "insecure: true") {
		cmd.Env = append(cmd.Env, "SUBAK_ADMIN_TOKEN_FILE=/admin.token") // the upgrade's step for such a file
	}
	out, err := cmd.Output()
	return string(out), err
}

// filesOfTheManual saves the release's sample files and each YAML block of its manual, each as
// subak.yaml in its own directory. It adds a cluster section to blocks that lack one.
func filesOfTheManual(t *testing.T, old release) (dirs []string) {
	save := func(source, text string) {
		dir := filepath.Join(t.TempDir(), filepath.Base(source))
		must(t, os.Mkdir(dir, 0o700))
		must(t, os.WriteFile(filepath.Join(dir, "subak.yaml"), []byte(text), 0o600))
		dirs = append(dirs, dir)
	}
	find := func(patterns ...string) (files []string) {
		for _, pattern := range patterns {
			found, _ := filepath.Glob(filepath.Join(old.source, pattern))
			files = append(files, found...)
		}
		return files
	}
	for _, file := range find("docker/subak.yaml", "internal/config/*.yaml", "scripts/packaging/subak.yaml") {
		save(file, read(t, file))
	}
	block := regexp.MustCompile("(?ms)^```yaml\n(.*?)^```$")
	for _, page := range find("README.md", "docs/*.md", "docs/*/*.md") {
		for _, m := range block.FindAllStringSubmatch(read(t, page), -1) {
			if !strings.Contains(m[1], "cluster:") {
				m[1] += "cluster: {name: edge, single: true}\nnodes: [{name: ams}]\n"
			}
			save(page, m[1])
		}
	}
	return dirs
}

// filesOfInit runs the release's subak init for each job, and returns the output directories.
func filesOfInit(t *testing.T, old release) (dirs []string) {
	const withClasses = "limit --classes=paid,free --each=5rps"
	jobs := []string{"limit", "per-client", "per-key", "fair", "nginx", "haproxy", "caddy", "traefik", "envoy", "gateway", "api", "edge", withClasses}
	for _, proxy := range []string{"nginx", "haproxy", "caddy", "traefik", "envoy"} {
		for _, job := range []string{"per-client", "per-key", "fair", withClasses} {
			jobs = append(jobs, job+" --proxy="+proxy)
		}
		if proxy != "envoy" { // which cannot send the job's pages
			jobs = append(jobs, "edge --proxy="+proxy)
		}
	}
	for _, job := range jobs {
		dir := filepath.Join(t.TempDir(), job)
		must(t, os.Mkdir(dir, 0o700))
		cmd := exec.Command(old.binary, strings.Fields("init --yes --job "+job)...)
		cmd.Dir, cmd.Env = dir, rig.CleanEnv()
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("init --job %s: %v\n%s", job, err, out)
		}
		dirs = append(dirs, dir)
	}
	return dirs
}

// The schemas list every field and route, including those that no test cluster uses.
func TestAPIKeepsWhatTheSchemasDescribe(t *testing.T) {
	old := lastRelease(t)
	for what, args := range map[string][]string{"parts of the configuration's schema": {"config", "schema"}, "parts of the OpenAPI description": {"openapi"}} {
		list := func(binary string) []string {
			var v any
			must(t, json.Unmarshal([]byte(run(t, binary, args...)), &v))
			return slices.DeleteFunc(jsonKeys("", v), func(path string) bool { return !namesAPart.MatchString(path) || strings.Contains(path, ".examples.") })
		}
		kept(t, what, list(old.binary), list(present))
	}
}

// namesAPart matches the JSON path of a field in the schema, or of a route's method in the OpenAPI
// description.
var namesAPart = regexp.MustCompile(`\.properties\.[^.]+$|^\.paths\.[^.]+\.[a-z]+$`)
