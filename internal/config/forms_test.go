package config

import (
	"encoding/base64"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/base/textfile/textfiletest"
)

func TestAConfigurationIsTheSameHoweverItWasSaved(t *testing.T) {
	good := strings.TrimPrefix(small, "\n") + "log:\n  level: warn\n"
	want, err := Parse("x", []byte(good))
	if err != nil {
		t.Fatal(err)
	}
	forms := textfiletest.YAMLs(good)
	forms["nginx"] = strings.Replace(good, "10/s", "10r/s", 1)
	forms["Python's False"] = strings.Replace(good, "name: edge", "name: edge, single: False", 1)
	for name, text := range textfiletest.Each(forms) {
		got, err := Load([]string{write(t, text)}, nil, nil)
		if err == nil && (strings.HasPrefix(name, "nginx") || strings.HasPrefix(name, "space before percent")) {
			got.digest = want.digest // it covers the values as they are spelled
		}
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, %v", name, got, err)
		}
	}
}

func TestKeysAndTokensAreTheSameHoweverTheyWereSaved(t *testing.T) {
	key := strings.Repeat("k", keyBytes)
	line := base64.StdEncoding.EncodeToString([]byte(key))
	secrets := func(text string) (Secrets, error) {
		c := Default()
		c.Gossip.KeyFile = write(t, text)
		c.Admin.TokenFile = c.Gossip.KeyFile
		return c.Secrets()
	}
	for name, text := range textfiletest.Saved(line + "\n") {
		if got, err := secrets(text); err != nil || !reflect.DeepEqual(got, Secrets{Keys: [][]byte{[]byte(key)}, Tokens: []string{line}}) {
			t.Errorf("%s: got %v, %v", name, got, err)
		}
	}
	for _, bad := range []string{textfiletest.UTF16(line)[2:], "```\n" + line + "\n```\n", "PK\x03\x04"} {
		if _, err := secrets(bad); err == nil || !strings.Contains(err.Error(), "gossip.key_file") || !strings.Contains(err.Error(), "admin.token_file") {
			t.Errorf("%q: got %v", bad, err)
		}
	}
}

func TestMergesAndAnchorsFollowYAML(t *testing.T) {
	c, err := ParseChange("x", []byte(`
x-slow: &slow {limit: 1/s, burst: 2s}
x-fast: &fast
  <<: *slow
  limit: 9/s
nodes: [{name: a}]
budgets:
  - name: own
    limit: 5/s
    <<: *slow
  - {<<: [*fast, *slow], name: first}
  - &slow {name: again, limit: 3/s, burst: 4s}
  - {<<: *slow, name: nearest}
`), nil)
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{"own 5/s 2s", "first 9/s 2s", "again 3/s 4s", "nearest 3/s 4s"} {
		if b := c.Budgets[i]; fmt.Sprint(b.Name, " ", b.Limit, b.Burst) != want {
			t.Errorf("got %+v, want %s", b, want)
		}
	}
}

func TestDamagedTextIsNamedInARefusalOrAWarning(t *testing.T) {
	with := func(old, by string) string { return strings.Replace(small, old, by, 1) }
	for _, c := range []struct {
		text    string
		refused bool
		want    string
	}{
		{textfiletest.UTF16(small)[2:], true, "x:"},
		{"```yaml" + small + "```\n", true, "x:1"},
		{with("cluster", "\u200bcluster"), true, "invisible character U+200B"},
		{small + "log:\n\tlevel: warn\n", true, "indented with a tab"},
		{with("edge", "edge, data_dir: /caf\xe9"), true, "not UTF-8"},
		{with("edge", "edge, x-note: a"), true, "cluster.x-note: unknown field"},
		{with("weight: 2", "weight: 2,500"), true, "number after a comma"},
		{with("10/s", "1.500/s"), false, "write 1.5/s to confirm that, or 1500/s"},
		{with("10/s", "1.125/s"), false, "x:6: budgets[0].limit: the point in 1.125/s is read as a decimal point; write 1.1250/s to confirm that, or 1125/s"},
		{with("100ms", "100.000ms"), false, "write 100ms to confirm that, or 100000ms"},
		{with("edge", "edge, data_dir: “/data”"), false, "curly quotes"},
	} {
		cfg, err := Parse("x", []byte(c.text))
		got := fmt.Sprint(err)
		if err == nil {
			got = strings.Join(cfg.Warnings(), "\n")
		}
		if (err != nil) != c.refused || !strings.Contains(got, c.want) {
			t.Errorf("got %s\nwant %s, refused: %v", got, c.want, c.refused)
		}
	}
}

func TestPrintedNamesStayText(t *testing.T) {
	for _, name := range []string{"null", "no", "007", "1e3", "1.500", "2026-11-03"} {
		c, err := Parse("x", []byte(strings.Replace(small, "origin", `"`+name+`"`, 1)))
		if err != nil {
			t.Fatal(err)
		}
		for _, print := range []func() ([]byte, error){c.YAML, c.JSON} {
			text, _ := print()
			if again, err := Parse("printed", text); err != nil || again.Budgets[0].Name != name {
				t.Errorf("%s: %v in\n%s", name, err, text)
			}
		}
	}
}

func TestALargeConfigurationIsReadFromOneLineOfJSON(t *testing.T) {
	var budgets []string
	for i := range maxBudgets {
		budgets = append(budgets, fmt.Sprintf(`{"name":"b%d","limit":"5/s"}`, i))
	}
	c, err := ParseChange("x", []byte(`{"nodes":[{"name":"a","weight":2}],"budgets":[`+strings.Join(budgets, ",")+"]}"), nil)
	if err != nil || len(c.Budgets) != maxBudgets {
		t.Error(err)
	}
}
