// Package doctor diagnoses a node's deployment for subak doctor. It finds problems such as an
// address that peers cannot reach, a seed that does not respond, or an unwritable directory.
//
// [Examine] returns the findings in the order in which an operator would fix them. Fail means that
// something will not work; Warn means that the setup may be intended.
//
// The network checks need the gossip port, so a running node is asked to perform them through its
// admin API. If the node is stopped, a temporary member named NODE.doctor binds the port, joins the
// cluster without a share for a few seconds, and leaves.
//
// doctor.go sequences the checks, and the other files are named after what they check. Examine is
// safe for concurrent use and stops every goroutine that it starts.
package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/model/api"
)

// Verdict is the outcome of a check.
type Verdict string

// The verdicts.
const (
	OK   Verdict = "ok"
	Warn Verdict = "warn"
	Fail Verdict = "FAIL"
)

// Check is one finding. Fix is empty for OK.
type Check struct {
	Name    string  `json:"check"`
	Verdict Verdict `json:"verdict"`
	Words   string  `json:"words"`
	Fix     string  `json:"mend,omitempty"`
	// Rows are the lines of a table that Words introduces.
	Rows []string `json:"rows,omitempty"`
}

// Options are the settings of [Examine].
type Options struct {
	// Admin and Token override the admin address and token of the configuration.
	Admin, Token string
	// TokenFile is where Token comes from.
	TokenFile string
	// Log receives the gossip log of the temporary member; nil discards it.
	Log *slog.Logger
}

// reachTimeout bounds the network checks of a running node.
const reachTimeout = 20 * time.Second

// examination collects findings.
type examination struct {
	cfg     *config.Config
	opts    Options
	secrets config.Secrets
	checks  []Check
	stopped bool // the node does not run
}

func (x *examination) ok(name, format string, args ...any) {
	x.checks = append(x.checks, Check{Name: name, Verdict: OK, Words: fmt.Sprintf(format, args...)})
}

func (x *examination) warn(name, fix, format string, args ...any) {
	x.checks = append(x.checks, Check{Name: name, Verdict: Warn, Words: fmt.Sprintf(format, args...), Fix: fix})
}

func (x *examination) fail(name, fix, format string, args ...any) {
	x.checks = append(x.checks, Check{Name: name, Verdict: Fail, Words: fmt.Sprintf(format, args...), Fix: fix})
}

// Examine checks the node that cfg describes. It takes up to twenty seconds; ctx
// ends it early.
func Examine(ctx context.Context, cfg *config.Config, opts Options) []Check {
	opts.Log = cmp.Or(opts.Log, slog.New(slog.DiscardHandler))
	opts.Admin = cmp.Or(opts.Admin, cfg.Admin.Listen.Dial().String())
	x := &examination{cfg: cfg, opts: opts}
	of := fmt.Sprint(len(cfg.Nodes))
	if cfg.Nodes.Auto() {
		of = "an automatic roster"
	}
	x.ok("config", "node %s of %s in cluster %s; budgets: %d, listeners: %d", cfg.Node.Name, of, cfg.Cluster.Name, len(cfg.Budgets), len(cfg.Listeners))
	for _, w := range cfg.Warnings() {
		x.warn("config", "", "%s", w)
	}
	x.checkRoster()
	x.adviseWeights()
	x.adviseBursts()
	usable := x.checkSecrets()
	x.checkDataDir()
	x.checkFiles()
	x.checkTLS()
	x.checkClock()
	if usable = x.checkAddresses(ctx) && usable; usable && ctx.Err() == nil {
		x.checkNetwork(ctx)
	}
	return x.checks
}

// Faults converts the error from loading a configuration into findings.
func Faults(err error) []Check {
	var faults config.Faults
	if !errors.As(err, &faults) {
		return []Check{{Name: "config", Verdict: Fail, Words: err.Error()}}
	}
	var checks []Check
	for _, f := range faults {
		words := f.What
		if f.Field != "" {
			words = f.Field + ": " + words
		}
		checks = append(checks, Check{Name: "config", Verdict: Fail, Words: fmt.Sprintf("%s: %s", f.Place, words), Fix: f.Fix})
	}
	return checks
}

// checkSecrets reads the gossip keys and the admin token. It reports whether they are usable, which
// the network checks require.
func (x *examination) checkSecrets() bool {
	x.checkPermissions()
	secrets, err := x.cfg.Secrets()
	if err == nil {
		err = x.cfg.CheckKeyFiles()
	}
	if err != nil {
		for _, c := range Faults(err) {
			c.Name = "secrets"
			x.checks = append(x.checks, c)
		}
		return false
	}
	x.secrets = secrets
	for _, w := range secrets.Warnings {
		x.warn("secrets", "", "%s", w)
	}
	if len(secrets.Tokens) > 0 {
		x.opts.Token = cmp.Or(x.opts.Token, secrets.Tokens[0])
	}
	return true
}

// checkNetwork tests the network through the running node or, if the node is stopped, through a
// temporary gossip member.
func (x *examination) checkNetwork(ctx context.Context) {
	c, err := api.NewClient(api.ClientConfig{Address: x.opts.Admin, Token: x.opts.Token, TokenFile: cmp.Or(x.opts.TokenFile, x.cfg.Admin.TokenFile), Timeout: reachTimeout})
	if err != nil {
		x.fail("node", "write HOST:PORT or unix:/PATH", "%v", err)
		return
	}
	defer c.Close()
	ask, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	s, err := c.Status(ask)
	var unreachable *api.Unreachable
	switch {
	case errors.Is(err, http.ErrSchemeMismatch):
		x.fail("node", api.FixWithoutTLS, "%v", err)
	case errors.As(err, &unreachable):
		x.ok("node", "is not running (nothing answers at %s); doctor uses its ports for the checks below", x.opts.Admin)
		x.stopped = true
		x.checkFrontends(ctx)
		x.checkFromTemporaryMember(ctx)
	case err != nil:
		x.fail("node", "pass the node's admin address with --admin and its token with --token-file", "%v", err)
	case s.Node != x.cfg.Node.Name || s.Cluster != x.cfg.Cluster.Name:
		x.fail("node", "pass this node's admin address with --admin; nodes on one machine need different addresses", "%s belongs to node %s of cluster %s", x.opts.Admin, s.Node, s.Cluster)
	default:
		x.checkNode(&s)
		x.checkCounts(ctx, c)
		r, err := c.Reach(ctx)
		if err != nil {
			x.fail("network", "try again; see the node's log", "%v", err)
			return
		}
		x.reportReach(&r)
	}
}

func (x *examination) checkNode(s *api.Status) {
	if s.Ready {
		x.ok("node", "is running and ready: %s", s.Reason)
	} else {
		x.warn("node", "", "is running but not ready: %s", s.Reason)
	}
	x.checkTraffic(s)
	x.checkWeights(s)
	x.checkMembership(s)
	for _, a := range s.Alarms {
		x.fail("alarm", "", "%s", a.Words)
	}
	for i := range s.Budgets {
		if b := &s.Budgets[i]; b.Lowered() {
			x.warn("origin", "repair the origin; the limit comes back by itself", "budget %s: %s", b.ShownName(), b.Adapt.Words)
		}
	}
	if s.Baseline != "" {
		x.fail("node", "run the ordinary build", "is a baseline for comparisons (%s): the budget is not protected", s.Baseline)
	}
}
