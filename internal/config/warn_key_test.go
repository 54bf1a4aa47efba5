package config

import (
	"strings"
	"testing"
)

func TestAutoWithoutAGossipKeyWarnsOfTheRisk(t *testing.T) {
	for gossip, want := range map[string]bool{`listen: "0.0.0.0:7946"`: true, `listen: "127.0.0.1:7946"`: true, `key_file: keys`: false} {
		c, err := Parse("subak.yaml", []byte("cluster: {name: a}\nnodes: auto\nbudgets: [{name: b, limit: 100/s}]\ngossip: {seeds: [\"a:7946\"], "+gossip+"}\n"))
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(c.Warnings(), "\n"); strings.Contains(got, "can join, take nearly all of every limit") != want {
			t.Errorf("%s: got %q", gossip, got)
		}
	}
}
