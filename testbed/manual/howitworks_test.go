package manual

import (
	"encoding/json"
	"log/slog"
	"math"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/admin/status"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim/engine"
	"github.com/subak-io/subak/internal/sim/rig"
)

const howItWorks = docs + "start/how-it-works.md"

var (
	figuresRow = regexp.MustCompile(`(?m)^\| ([^|]+) \| ([\d,]+) \| ([\d,]+) \| ([\d,]+) \| ([\d,]+) \|$`)
	explained  = regexp.MustCompile(`(?m)^    \$ subak (explain .*)\n((?:    .+\n)+)`)
	perSecond  = regexp.MustCompile(`[\d,.]+/s`)
)

// figures holds the rows of a page's tables by their labels, with a rate for each node.
type figures map[string][]float64

// figuresOf reads the tables in the sections with the given headings.
func figuresOf(t *testing.T, headings ...string) figures {
	f := figures{}
	for _, heading := range headings {
		_, section, _ := strings.Cut(read(t, howItWorks), "## "+heading+"\n")
		section, _, _ = strings.Cut(section, "\n##")
		for _, row := range figuresRow.FindAllStringSubmatch(section, -1) {
			rates := []float64{number(t, row[2]), number(t, row[3]), number(t, row[4])}
			if sum := rates[0] + rates[1] + rates[2]; sum != number(t, row[5]) {
				t.Errorf("%s adds up to %v", row[0], sum)
			}
			f[strings.ReplaceAll(row[1], "`", "")] = rates
		}
	}
	return f
}

func (f figures) at(t *testing.T, label string, node int) float64 {
	if f[label] == nil {
		t.Fatalf("the page has no row %q", label)
	}
	return f[label][node]
}

func number(t *testing.T, text string) float64 {
	x, err := strconv.ParseFloat(strings.ReplaceAll(strings.TrimSuffix(text, "/s"), ",", ""), 64)
	if err != nil {
		t.Fatal(err)
	}
	return x
}

// near allows for nodes that estimate their demand from whole requests.
func near(got, want float64) bool { return math.Abs(got-want) <= 1+want/100 }

// example is the page's cluster, as complete nodes in virtual time.
type example struct {
	*engine.World
	config *config.Config
}

// runExample offers the demand in f to the page's configuration, until the shares have settled.
func runExample(t *testing.T, f figures) example {
	c, err := config.Parse("subak.yaml", []byte(fenced.FindStringSubmatch(read(t, howItWorks))[2]))
	if err != nil {
		t.Fatal(err)
	}
	delays := engine.Matrix(len(c.Roster()), func(int, int) int64 { return int64(10 * time.Millisecond) })
	s := engine.DefaultSetup(1, int64(c.Budgets[0].Limit.Rate/allocator.Unit), delays)
	s.Amend = func(d *epoch.Document) { *d = *c.Document() }
	s.RequestInterval = time.Millisecond
	e := example{engine.New(s), c}
	e.Start()
	for i, h := range e.Hosts {
		for k, class := range c.Budgets[0].Classes {
			h.Load[0][k] = int64(1000 * f.at(t, "Demand of "+class.Name, i))
		}
	}
	e.Run(30 * time.Second)
	return e
}

func (e example) check(t *testing.T, f figures) {
	if err := e.Err(); err != nil {
		t.Fatal(err)
	}
	budget := e.config.Budgets[0]
	for i, h := range e.Hosts {
		got := map[string]float64{"Share": status.Units(h.Share(budget.Name))}
		for k, class := range budget.Classes {
			x, err := h.Core.Explain(h.Reading(), h.Budget(budget.Name), k, h.Core.Position())
			if err != nil {
				t.Fatal(err)
			}
			got["Base of "+class.Name] = status.Units(x.Base)
			got["Demand of "+class.Name] = status.Units(x.Demand)
			got["Target of "+class.Name] = status.Units(x.Target)
		}
		for label, rate := range got {
			if want := f.at(t, label, i); !near(rate, want) {
				t.Errorf("%s at %s: got %v, but the page says %v", label, h.Name, rate, want)
			}
		}
	}
}

func TestHowItWorksHasTheNodesShares(t *testing.T) {
	for _, section := range []string{"The two levels", "If capacity is left over", "If the first class is short"} {
		t.Run(section, func(t *testing.T) {
			f := figuresOf(t, "The example", "Demand", section)
			runExample(t, f).check(t, f)
		})
	}
	t.Run("A partition", func(t *testing.T) {
		f := figuresOf(t, "The example", "Demand", "A partition")
		e := runExample(t, f)
		e.Net.Cut = func(from, to int) bool { return from == 0 || to == 0 }
		e.Run(30 * time.Second)
		e.check(t, f)
	})
}

// Real requests do not arrive evenly enough on a busy machine, so the command asks a simulated node.
func TestHowItWorksShowsWhatExplainPrints(t *testing.T) {
	e := runExample(t, figuresOf(t, "Demand"))
	admin := http.NewServeMux()
	admin.HandleFunc("/v1/explain", func(w http.ResponseWriter, r *http.Request) {
		h := e.Hosts[0]
		facts := status.Facts{Turn: loop.Turn{Now: h.Reading(), Core: h.Core}, Config: e.config, File: e.config}
		x, err := status.NewReporter(slog.New(slog.DiscardHandler)).Explain(facts, r.FormValue("budget"), r.FormValue("class"), r.FormValue("node"))
		if err != nil {
			t.Error(err)
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(x)
	})
	server := httptest.NewServer(admin)
	defer server.Close()

	block := explained.FindStringSubmatch(read(t, howItWorks))
	cmd := exec.CommandContext(t.Context(), rig.Subak(), strings.Fields(block[1])...)
	cmd.Env = append(rig.CleanEnv(), "SUBAK_ADMIN="+server.Listener.Addr().String())
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	shown := strings.Split(strings.TrimSpace(perSecond.ReplaceAllString(block[2], ".../s")), "\n")
	if line := missing(shown, string(out)); line != "" {
		t.Fatalf("the command does not print\n%s\nbut\n%s", line, out)
	}
	printed := perSecond.FindAllString(string(out), -1)
	for i, want := range perSecond.FindAllString(block[2], -1) {
		if !near(number(t, printed[i]), number(t, want)) {
			t.Errorf("the page shows %s, but the command prints %s:\n%s", want, printed[i], out)
		}
	}
}
