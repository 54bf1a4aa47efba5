package subak

import (
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/subak-io/subak/internal/config"
)

// A memberlist probe goroutine may outlive Shutdown by up to the probe timeout, and there is no way
// to wait for it.
func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("github.com/hashicorp/memberlist.(*Memberlist).probeNode"),
		goleak.IgnoreAnyFunction("github.com/hashicorp/memberlist.(*Memberlist).Ping"))
}

func replica(auto Auto) Config {
	return Config{
		Cluster: "gateways", Auto: &auto, Gossip: Gossip{Listen: "127.0.0.1:0", Seeds: []string{"127.0.0.1:1"}},
		Budgets: []Budget{{Name: "origin", Limit: "100/s", Takeover: "50%"}},
	}
}

func TestAutoAndTakeoverReachTheConfiguration(t *testing.T) {
	for auto, want := range map[Auto]config.Membership{
		{}:                config.Default().Membership,
		{RemoveAfter: -1}: {MaxNodes: 100, JoinsPerSecond: 8, WithoutMajority: config.Refuse},
		{"a", 2, 30, 4, time.Minute, time.Second}: {Founder: "a", MaxNodes: 30, JoinsPerSecond: 4, RemoveAfter: time.Minute, WaitForSuccessor: time.Second, WithoutMajority: config.Refuse},
	} {
		cfg, err := replica(auto).load()
		if err != nil {
			t.Fatal(err)
		}
		if !cfg.Nodes.Auto() || cfg.Membership != want || cfg.Node.Weight != auto.Weight || cfg.Budgets[0].Takeover != config.Whole/2 {
			t.Errorf("%+v gives %+v", auto, cfg)
		}
	}
}

func TestMistakesWithAutoAreNamed(t *testing.T) {
	for want, spoil := range map[string]func(*Config, *Options){
		"both Nodes and Auto":   func(c *Config, _ *Options) { c.Nodes = []Member{{Name: "a"}} },
		"needs a founder":       func(c *Config, _ *Options) { c.Bootstrap = true },
		"less than 3 terms":     func(c *Config, _ *Options) { c.Auto.RemoveAfter = time.Second },
		"takeover":              func(c *Config, _ *Options) { c.Budgets[0].Takeover = "half" },
		"is missing":            func(_ *Config, o *Options) { o.Node = "" },
		"not allowed in a name": func(_ *Config, o *Options) { o.Node = "host:80" },
	} {
		c, o := replica(Auto{}), Options{Node: "a"}
		spoil(&c, &o)
		cfg, err := c.load()
		if err == nil {
			err = identify(cfg, o.Node)
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
