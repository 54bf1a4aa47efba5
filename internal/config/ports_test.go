package config

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestPortsThatWouldTrustStrangersAreErrors(t *testing.T) {
	const (
		alone   = "cluster: {name: c, single: true}\nnodes: [{name: a}]\nbudgets: [{name: b, limit: 9/s}]\n"
		cluster = "cluster: {name: c}\nnodes: [{name: a}, {name: b}]\nbudgets: [{name: b, limit: 9/s}]\ngossip: {seeds: ['a:1'], "
		envoy   = alone + "envoy: [{name: e, default: {budget: b}, "
		api     = alone + "limit_api: {listen: '0.0.0.0:1', token_file: t, "
		tls     = "tls: {cert_file: c, key_file: k"
		known   = "c3ViYWsgZXhhbXBsZSBrZXk6IHJlcGxhY2UgdGhpcyE="
	)
	for _, c := range []struct{ file, insecure, want string }{
		{alone, "", ""},
		{alone + "gossip: {listen: '0.0.0.0:1'}", "", ""},
		{cluster + "}", "", "gossip.key_file"},
		{cluster + "listen: '127.0.0.1:1'}", "", "gossip.key_file"},
		{cluster + "key_file: elsewhere}", "", ""},
		{cluster + "keys: [" + known + "]}", "", "gossip.keys"},
		{cluster + fmt.Sprintf("key_file: %q}", write(t, known)), "", "gossip.key_file"},
		{cluster + "}", "send", ""},
		{cluster + "}", "accept", ""},
		{cluster + "}", "true", "env"},
		{cluster + "tick: 1h}\nenvoy: [{name: e, default: {budget: b}, listen: '0.0.0.0:1'}]", "", "gossip.key_file gossip.tick envoy[0].listen"},
		{envoy + "listen: '127.0.0.1:1'}]", "", ""},
		{envoy + "listen: '0.0.0.0:1'}]", "send", "envoy[0].listen"},
		{envoy + "listen: '0.0.0.0:1', " + tls + "}}]", "", "envoy[0].listen"},
		{envoy + "listen: '0.0.0.0:1', " + tls + ", client_ca_file: a}}]", "", ""},
		{envoy + "listen: '0.0.0.0:1', " + tls + ", client_ca_file: a}, ratelimit: {dir: d, http: '0.0.0.0:2'}}]", "", "envoy[0].ratelimit.http"},
		{envoy + "listen: '0.0.0.0:1', trusted_peers: [10.0.0.0/8], ratelimit: {dir: d, http: '0.0.0.0:2'}}]", "", ""},
		{api + "}", "", "limit_api"},
		{api + tls + "}}", "", ""},
		{api + "trusted_peers: [10.0.0.0/8]}", "", ""},
	} {
		_, err := LoadToCheck([]string{write(t, c.file)}, []string{EnvInsecureGossip + "=" + c.insecure}, nil)
		faults, _ := errors.AsType[Faults](err)
		var got []string
		for _, f := range faults {
			got = append(got, cmp.Or(f.Field, "env"))
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s\nwith %q: got %v, want errors at %q", c.file, c.insecure, err, c.want)
		}
	}
}

func TestOnlyANodeThatNoPeerCouldNeedListensOnLoopbackByDefault(t *testing.T) {
	for gossip, want := range map[string]string{
		"{}": "127.0.0.1:7946", "{seeds: ['a:1']}": "0.0.0.0:7946", "{advertise: 'a:1'}": "0.0.0.0:7946", "{listen: '0.0.0.0:7946'}": "0.0.0.0:7946",
	} {
		c, err := Parse("x", []byte("cluster: {name: c, single: true}\nnodes: [{name: a}]\nbudgets: [{name: b, limit: 9/s}]\ngossip: "+gossip))
		if err != nil {
			t.Fatal(err)
		}
		if got := c.Gossip.Listen.String(); got != want {
			t.Errorf("%s: got %s, want %s", gossip, got, want)
		}
	}
}
