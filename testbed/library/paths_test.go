package library

import (
	"context"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/subak-io/subak"
)

func TestANodeDoesNotLeaveItsStateInTheWorkingDirectory(t *testing.T) {
	const text = `
cluster: {name: shop, single: true, data_dir: data}
gossip: {listen: "127.0.0.1:0"}
admin: {listen: "127.0.0.1:0"}
nodes: [{name: a}]
budgets: [{name: api, limit: 5/s}]
`
	dir := t.TempDir()
	t.Chdir(dir)
	if err := os.Mkdir("etc", 0o700); err != nil {
		t.Fatal(err)
	}
	run := func(file, text string) error {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		n, err := subak.Open(t.Context(), subak.File(file), subak.Options{Node: "a"})
		if err != nil {
			return err
		}
		return n.Close(context.Background())
	}
	if err := run("subak.yaml", text); err != nil {
		t.Fatal(err)
	}
	err := run("etc/subak.yaml", text)
	if err == nil || !strings.Contains(err.Error(), dir+"/data") || !strings.Contains(err.Error(), dir+"/etc/data") {
		t.Fatalf("got %v, want a refusal that names both directories", err)
	}
	fix := regexp.MustCompile(`data_dir: "[^"]+"`).FindString(err.Error())
	if err := run("etc/subak.yaml", strings.Replace(text, "data_dir: data", fix, 1)); err != nil {
		t.Errorf("after %s: %v", fix, err)
	}
	if _, err := os.Stat("etc/data"); err == nil {
		t.Error("a node has made a new directory")
	}
}
