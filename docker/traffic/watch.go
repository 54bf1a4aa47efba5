package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/sim/report"
)

// statusTimeout bounds the status request to one node, because a paused node never responds.
const statusTimeout = 2 * time.Second

type reply struct {
	status api.Status
	err    error
}

// fetchStatuses requests the status of all nodes concurrently.
func (s *cluster) fetchStatuses(ctx context.Context, names []string) map[string]reply {
	replies := make([]reply, len(names))
	var wg sync.WaitGroup
	for i, name := range names {
		wg.Go(func() {
			c, err := api.NewClient(api.ClientConfig{Address: at(name, adminPort), Token: s.token, Timeout: statusTimeout})
			if err != nil {
				replies[i].err = err
				return
			}
			defer c.Close()
			ctx, cancel := context.WithTimeout(ctx, statusTimeout)
			defer cancel()
			replies[i].status, replies[i].err = c.Status(ctx)
		})
	}
	wg.Wait()
	all := map[string]reply{}
	for i, name := range names {
		all[name] = replies[i]
	}
	return all
}

// sees returns the sorted names of the nodes that a node counts as live, including itself.
func sees(s *api.Status) []string {
	names := []string{s.Node}
	for _, m := range s.Members {
		if m.Live && !m.Self {
			names = append(names, m.Name)
		}
	}
	slices.Sort(names)
	return names
}

func admitted(s *api.Status) (n uint64) {
	for _, b := range s.Budgets {
		for _, c := range b.Classes {
			n += c.Admitted
		}
	}
	return n
}

func printStatus(ctx context.Context, s *cluster) error {
	replies := s.fetchStatuses(ctx, s.names())
	var t report.Table
	whole := func(v float64) string { return fmt.Sprintf("%.0f", v) }
	var total api.ShareTotal
	for _, name := range s.names() {
		r := replies[name]
		if r.err != nil {
			t.Add(name, "-", "-", "-", "-", "-", "-", "-", r.err.Error())
			continue
		}
		b := r.status.Budgets[0]
		demand := 0.0
		for _, c := range b.Classes {
			demand += c.Demand
		}
		total.Add(b)
		why := r.status.Reason
		for _, a := range r.status.Alarms {
			why += fmt.Sprintf("; alarm %s", a.Kind)
		}
		t.Add(name, strconv.FormatBool(r.status.Ready), strings.Join(sees(&r.status), ","), strconv.Itoa(r.status.Digests),
			whole(demand), whole(b.Share), whole(b.Lent), whole(b.Borrow), why)
	}
	fmt.Print(t.Headed("", "NODE", "READY", "SEES", "VIEWS", "DEMAND", "SHARE", "LENT", "BORROWED", "WHY"))
	fmt.Printf("shares add up to %.0f of %d/s\n", total.Sum(), s.limit)
	return nil
}

// awaitCommand holds the flags of the await subcommand.
type awaitCommand struct {
	groups  string
	serving bool
	timeout time.Duration
}

// split parses groups of node names, written as a,b/c,d. "" means one group of all nodes. Unknown
// names are an error.
func split(text string, names []string) ([][]string, error) {
	if text == "" {
		return [][]string{slices.Sorted(slices.Values(names))}, nil
	}
	var groups [][]string
	for _, part := range strings.Split(text, "/") {
		group := strings.Split(part, ",")
		for _, name := range group {
			if !slices.Contains(names, name) {
				return nil, fmt.Errorf("%q is not a node; the nodes are %s", name, strings.Join(names, " "))
			}
		}
		slices.Sort(group)
		groups = append(groups, group)
	}
	return groups, nil
}

func (a *awaitCommand) run(ctx context.Context, s *cluster) error {
	groups, err := split(a.groups, s.names())
	if err != nil {
		return err
	}
	start := time.Now()
	ctx, cancel := context.WithTimeout(ctx, a.timeout)
	defer cancel()
	var before map[string]reply
	var problems []string
	err = rig.Await(ctx, 200*time.Millisecond, func() bool {
		now := s.fetchStatuses(ctx, slices.Concat(groups...))
		if ctx.Err() != nil {
			return false
		}
		problems, before = mismatches(groups, now, before, a.serving), now
		return len(problems) == 0
	})
	if err != nil {
		fmt.Printf("not reached within %s: %s\n", a.timeout, strings.Join(problems, "; "))
		return exitCode(exitNo)
	}
	fmt.Printf("reached after %.1f s\n", time.Since(start).Seconds())
	return nil
}

// mismatches lists the reasons why the nodes are not all ready and connected in exactly these
// groups. If serving is set, each node must also have admitted requests since the previous poll,
// whose replies are in before.
func mismatches(groups [][]string, now, before map[string]reply, serving bool) (problems []string) {
	problem := func(format string, args ...any) { problems = append(problems, fmt.Sprintf(format, args...)) }
	for _, group := range groups {
		for _, name := range group {
			r := now[name]
			if r.err != nil {
				problem("%v", r.err)
				continue
			}
			if !r.status.Ready {
				problem("%s is not ready: %s", name, r.status.Reason)
			}
			if got := sees(&r.status); !slices.Equal(got, group) {
				problem("%s sees %s, not %s", name, strings.Join(got, ","), strings.Join(group, ","))
			}
			if !serving {
				continue
			}
			b, ok := before[name]
			polledBefore := ok && b.err == nil
			if !polledBefore || admitted(&r.status) <= admitted(&b.status) {
				problem("%s admits nothing", name)
			}
		}
	}
	return problems
}
