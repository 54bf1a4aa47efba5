package frozen

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/internal/config"
)

// verdictTime is longer than nodes take to decide whether the data of an absent node is lost.
const verdictTime = 16 * time.Second

func TestTheDataOfEveryReleaseOpens(t *testing.T) {
	files, _ := filepath.Glob("testdata/*/*.json")
	for _, file := range files {
		stem := strings.TrimSuffix(file, ".json")
		t.Run(strings.TrimPrefix(stem, "testdata/"), func(t *testing.T) {
			t.Parallel()
			c, err := Load(stem)
			must(t, err)
			if len(c.Steps)+len(c.Values) == 0 {
				t.Fatal("the case checks nothing")
			}
			dir := unpack(t, c)
			for file, want := range c.Values {
				checkValues(t, filepath.Join(dir, file), want)
			}
			if len(c.Nodes) > 0 {
				synctest.Test(t, func(t *testing.T) { replay(t, c, dir) })
			}
		})
	}
}

func TestEveryReleaseIsFrozen(t *testing.T) {
	released, err := os.ReadFile("../../.ci/released")
	must(t, err)
	for commit := range strings.Lines(string(released)) {
		if cases, _ := filepath.Glob("testdata/" + commit[:8] + "/*.json"); len(cases) == 0 {
			t.Errorf("the release %s has no data here; fix: make suite NAME=upgrade RUN=TestFreeze", commit[:8])
		}
	}
}

func TestContains(t *testing.T) {
	const got = `{"n": 1, "zero": 0, "none": [], "list": [{"a": 1, "b": 2}, {"a": 3, "b": 4}]}`
	for want, contained := range map[string]bool{
		`{"n": 1, "list": [{"a": 3}, {"b": 2}]}`:     true,
		`{"zero": null, "none": [], "absent": null}`: true,
		`{"n": 2}`:                     false,
		`{"n": null}`:                  false,
		`{"absent": 0}`:                false,
		`{"absent": {}}`:               false,
		`{"list": []}`:                 false,
		`{"none": [1]}`:                false,
		`{"list": [{"a": 1, "b": 4}]}`: false,
	} {
		var g, w any
		must(t, json.Unmarshal([]byte(got), &g))
		must(t, json.Unmarshal([]byte(want), &w))
		if Contains(g, w) != contained {
			t.Errorf("%s: got %v, want %v", want, !contained, contained)
		}
	}
}

// viewsAgreeAfter is the time in which all nodes learn that the last one serves. Until then, two may count one key.
const viewsAgreeAfter = 300 * time.Millisecond

func awaitsKeyCounters(s Step) bool {
	want, _ := s.Want.(map[string]any)
	return s.Poll && want["keys"] != nil
}

func replay(t *testing.T, c *Case, dir string) {
	time.Sleep(time.Until(c.Time))
	cluster := startCluster(t, c, dir)
	send := func(s Step) {
		_, err := c.Send(t.Context(), cluster.net.Dial, s)
		must(t, err)
	}
	countersStarted := false // during the current series of polls
	for _, s := range c.Steps {
		if countersStarted && !s.Poll {
			time.Sleep(viewsAgreeAfter)
		}
		countersStarted = s.Poll && (countersStarted || awaitsKeyCounters(s))
		switch {
		case s.Wait > 0:
			time.Sleep(s.Wait)
		case s.Reload != "":
			cluster.reload(s.Node, s.Reload)
		default:
			cluster.checkEpoch(s)
			send(s)
		}
	}
	if c.Lossless {
		time.Sleep(verdictTime)
		for _, n := range c.Nodes {
			send(Step{Node: n.Name, Admin: "GET /v1/losses", Want: map[string]any{"losses": nil}})
		}
	}
	for line := range strings.Lines(cluster.log.String()) {
		isError := strings.Contains(line, "level=ERROR") && c.Lossless
		if isError || strings.Contains(line, "torn") || strings.Contains(line, "damaged") {
			t.Errorf("a node logged: %s", line)
		}
	}
}

// unpack writes the files of a case into a new directory, as files that have not changed for a minute.
func unpack(t *testing.T, c *Case) (dir string) {
	dir = t.TempDir()
	for name, content := range c.Files {
		if filepath.Ext(name) == ".yaml" {
			content = bytes.ReplaceAll(content, []byte(Dir), []byte(dir))
		}
		path := filepath.Join(dir, name)
		must(t, os.MkdirAll(filepath.Dir(path), 0o700))
		must(t, os.WriteFile(path, content, 0o600))
		must(t, os.Chtimes(path, c.Time, c.Time.Add(-time.Minute)))
	}
	return dir
}

// loadUpgraded makes the edits that an upgrade needs in a release's files, and loads them.
func loadUpgraded(load func() (*config.Config, error)) (*config.Config, error) {
	cfg, err := load()
	if err == nil {
		return cfg, nil
	}
	if err := NameProxies(err); err != nil {
		return nil, err
	}
	return load()
}

func checkValues(t *testing.T, file string, want any) {
	env := []string{ProviderKey}
	admin, _ := want.(map[string]any)["admin"].(map[string]any)
	if admin["insecure"] == true { // the upgrade's step for such a file
		env = append(env, "SUBAK_ADMIN_TOKEN_FILE=admin.token")
	}
	delete(admin, "insecure")
	cfg, err := loadUpgraded(func() (*config.Config, error) { return config.LoadShared([]string{file}, env, nil) })
	must(t, err)
	listeners, _ := want.(map[string]any)["listeners"].([]any)
	for i, l := range listeners {
		if l := l.(map[string]any); len(cfg.Listeners[i].Backends) == 0 && l["trusted_hops"] == 0.0 {
			delete(l, "trusted_hops") // the default was 0 there too
		}
	}
	text, err := cfg.JSON()
	must(t, err)
	text = bytes.ReplaceAll(text, []byte(filepath.Dir(file)+"/"), nil) // the release ran in that directory
	var got map[string]any
	must(t, json.Unmarshal(text, &got))
	for section, values := range want.(map[string]any) {
		if !Contains(got[section], values) {
			t.Errorf("%s: the section %s is\n%v\nwant\n%v", file, section, got[section], values)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
