package demand_test

import (
	"flag"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim/engine"
)

var update = flag.Bool("update", false, "rewrite the output in the transcripts")

// TestTranscripts runs the files in testdata on complete nodes in virtual time. A file consists of
// paragraphs. In each, lines that start with # are commentary, the other lines are commands, and what
// follows the line "----" is their output. Run the test with -update to rewrite the output.
//
//	cluster nodes=a,b,c limit=300/s [classes=high:60%,low:40%]
//	    Starts equally weighted nodes, 20 ms of round trip apart, and lets their buckets fill.
//	send node=a [class=low] requests=50 over=100ms [client=1]
//	    Schedules evenly spaced requests from now on. Each may wait for a second, as at the reverse
//	    proxy. Requests with the same client are retries of one request.
//	run for=1s
//	    Lets time pass. For each node and class with requests or demand, it prints the outcomes in that
//	    time, and the demand at its end. It also prints the tokens that nodes fetched.
func TestTranscripts(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no transcripts: %v", err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			want, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			got := (&transcript{t: t}).replay(string(want))
			if *update {
				if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
			} else if diff := cmp.Diff(strings.Split(string(want), "\n"), strings.Split(got, "\n")); diff != "" {
				t.Errorf("the output differs (-want +got):\n%s", diff)
			}
		})
	}
}

type transcript struct {
	t              *testing.T
	world          *engine.World
	nodes, classes []string
	period         time.Duration // of the limit; rates are printed in it
	unit           string

	outcomes [][]outcomes // by node and class
	fetched  [][]int64    // micro-units, by requester and donor
}

// outcomes counts the requests that ended since the last output, and those that have not ended.
type outcomes struct{ admitted, waitedAdmitted, waitedRefused, refused, waiting int }

// replay returns the text with the output that its commands have now.
func (s *transcript) replay(text string) string {
	var paragraphs []string
	for paragraph := range strings.SplitSeq(strings.TrimSpace(text), "\n\n") {
		input, _, _ := strings.Cut(paragraph, "\n----")
		var output []string
		for line := range strings.SplitSeq(input, "\n") {
			if !strings.HasPrefix(line, "#") {
				output = append(output, s.execute(line)...)
			}
		}
		if len(output) > 0 {
			input += "\n----\n" + strings.Join(output, "\n")
		}
		paragraphs = append(paragraphs, input)
	}
	return strings.Join(paragraphs, "\n\n") + "\n"
}

func (s *transcript) execute(line string) (output []string) {
	command, rest, _ := strings.Cut(line, " ")
	args := map[string]string{}
	for field := range strings.FieldsSeq(rest) {
		key, value, _ := strings.Cut(field, "=")
		args[key] = value
	}
	switch command {
	case "cluster":
		s.start(args)
	case "send":
		s.send(args)
	case "run":
		s.world.Run(s.duration(args["for"]))
		s.check(s.world.Err())
		return s.report()
	default:
		s.t.Fatalf("unknown command %q", line)
	}
	return nil
}

func (s *transcript) start(args map[string]string) {
	s.nodes = strings.Split(args["nodes"], ",")
	s.period, s.unit = time.Second, "/s"
	if strings.HasSuffix(args["limit"], "/min") {
		s.period, s.unit = time.Minute, "/min"
	}
	text := "cluster: {name: test}\ngossip: {listen: \"127.0.0.1:7946\", seeds: [\"127.0.0.1:7947\"]}\nnodes:\n"
	for i := range s.nodes {
		text += fmt.Sprintf("  - {name: n%02d, weight: 1}\n", i)
	}
	text += "budgets:\n  - name: b0\n    limit: " + args["limit"] + "\n    classes:\n"
	if args["classes"] == "" {
		args["classes"] = "default:100%"
	}
	for class := range strings.SplitSeq(args["classes"], ",") {
		name, reserve, _ := strings.Cut(class, ":")
		s.classes = append(s.classes, name)
		text += fmt.Sprintf("      - {name: %s, reserve: %s}\n", name, reserve)
	}
	cfg, err := config.Parse("subak.yaml", []byte(text))
	s.check(err)

	doc := cfg.Document()
	delay := engine.Matrix(len(s.nodes), func(int, int) int64 { return int64(10 * time.Millisecond) })
	setup := engine.DefaultSetup(1, int64(doc.Budgets[0].Spec.Budget/allocator.Unit), delay)
	setup.Classes = len(s.classes)
	setup.RequestInterval = time.Second // the hosts have no steady load to offer
	setup.Amend = func(d *epoch.Document) { *d = *cfg.Document() }
	s.world = engine.New(setup)
	for i, h := range s.world.Hosts {
		s.outcomes = append(s.outcomes, make([]outcomes, len(s.classes)))
		s.fetched = append(s.fetched, make([]int64, len(s.nodes)))
		h.Configure = func(c *core.Config) { c.File = epoch.FileOf(doc) }
		h.Receiving = func(p engine.Packet) { s.fetched[i][p.From.ID] += p.GrantedTokens() }
	}
	s.world.Start()
	s.world.Run(10 * time.Second)
}

func (s *transcript) send(args map[string]string) {
	node := s.index(s.nodes, args["node"])
	r := engine.Request{Cost: 1}
	if args["class"] != "" {
		r.Class = s.index(s.classes, args["class"])
	}
	if args["client"] != "" {
		r.Client = uint64(s.number(args["client"]))
	}
	o := &s.outcomes[node][r.Class]
	requests, over := s.number(args["requests"]), s.duration(args["over"])
	for i := range requests {
		s.world.At(s.world.Now+1+int64(over)*i/requests, engine.Custom, func() {
			o.waiting++
			s.world.Hosts[node].Serve(r, o.end)
		})
	}
}

func (o *outcomes) end(served bool, wait time.Duration) {
	o.waiting--
	switch {
	case served && wait == 0:
		o.admitted++
	case served:
		o.waitedAdmitted++
	case wait == 0:
		o.refused++
	default:
		o.waitedRefused++
	}
}

func (o outcomes) String() string {
	var parts []string
	add := func(n int, label string) {
		if n > 0 {
			parts = append(parts, fmt.Sprint(n, " ", label))
		}
	}
	add(o.admitted, "admitted at once")
	add(o.waitedAdmitted, "admitted after a wait")
	add(o.waitedRefused, "refused after a wait")
	add(o.refused, "refused at once")
	add(o.waiting, "still waiting")
	return strings.Join(parts, ", ")
}

// report describes what has happened since the last report.
func (s *transcript) report() (lines []string) {
	for i, node := range s.nodes {
		b := s.world.Hosts[i].Budget("b0")
		for k, class := range s.classes {
			name := node
			if len(s.classes) > 1 {
				name += "/" + class
			}
			o := &s.outcomes[i][k]
			if *o != (outcomes{}) {
				lines = append(lines, fmt.Sprintf("%s: %v", name, o))
			}
			if demand := s.rate(b.Demand[k]); demand > 0 {
				line := fmt.Sprintf("%s: demands %.0f%s (%v)", name, demand, s.unit, b.Reason(k))
				if retries := b.Pressure.Repeats; retries != nil && retries[k] > 0 {
					line += fmt.Sprintf(", and %.0f%s of spare rate for retries", s.rate(retries[k]), s.unit)
				}
				lines = append(lines, line)
			}
			*o = outcomes{waiting: o.waiting}
		}
		var fetches []string
		for donor, amount := range s.fetched[i] {
			if tokens := math.Round(float64(amount) / float64(allocator.Unit)); tokens > 0 {
				fetches = append(fetches, fmt.Sprintf("%.0f from %s", tokens, s.nodes[donor]))
			}
		}
		if len(fetches) > 0 {
			lines = append(lines, fmt.Sprintf("%s: fetched %s", node, strings.Join(fetches, ", ")))
		}
		clear(s.fetched[i])
	}
	if len(lines) == 0 {
		return []string{"no requests and no demand"}
	}
	return lines
}

// rate returns whole requests in the limit's period.
func (s *transcript) rate(r allocator.Rate) float64 {
	return math.Round(float64(r) / float64(allocator.Unit) * s.period.Seconds())
}

func (s *transcript) index(names []string, name string) int {
	if !slices.Contains(names, name) {
		s.t.Fatalf("%q is not one of %q", name, names)
	}
	return slices.Index(names, name)
}

func (s *transcript) number(text string) int64 {
	n, err := strconv.ParseInt(text, 10, 64)
	s.check(err)
	return n
}

func (s *transcript) duration(text string) time.Duration {
	d, err := time.ParseDuration(text)
	s.check(err)
	return d
}

func (s *transcript) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}
