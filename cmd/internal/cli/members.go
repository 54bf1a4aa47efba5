package cli

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/internal/model/api"
)

func (p *program) membersCommand() *cobra.Command {
	a := &nodeCommand{program: p}
	cmd := &cobra.Command{
		Use:   "members",
		Short: "List the nodes as one node sees them",
		Long: `List the nodes of the cluster as one node sees them.

  GOSSIP  the failure detector's verdict, which is slow to declare a node dead
  LIVE    recent data flows in both directions; only live nodes share capacity
  AGE     age of the latest data from that node
  RTT     round-trip time
  VIEW    whether that node sees the same demand as this one

Below the table, the IDs of each node's gossip keys and admin tokens show the progress
of a key or token rotation.`,
		Args: cobra.NoArgs,
		RunE: a.runWithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			members, err := c.Members(ctx)
			if err != nil {
				return err
			}
			return p.show(append([]api.Member{}, members...), membersPage(members))
		}),
	}
	return a.withFlags(cmd)
}

func membersPage(members []api.Member) *page {
	var rows [][]string
	for i := range members {
		m := &members[i]
		name, view := m.Name, "same"
		switch {
		case m.Self:
			name += " (this)"
		case m.Digest == "" || !m.Live:
			view = "-"
		case !m.Agrees:
			view = "OTHER"
		}
		note := m.Note
		if note == api.DownWords && m.Gossip == "alive" {
			note += ": it sends no data; gossip takes longer to notice"
		}
		age, rtt := millis(m.AgeMillis), millis(m.RTTMillis)
		if m.Self {
			age, rtt = "-", "-"
		}
		rows = append(rows, []string{name, m.Address, cmp.Or(m.Gossip, "unknown"), yesNo(m.Live), age, rtt, fmt.Sprint(m.Weight), view, note})
	}
	p := &page{}
	p.table("", []string{"NODE", "ADDRESS", "GOSSIP", "LIVE", ">AGE", ">RTT", ">WEIGHT", "VIEW", "NOTE"}, rows)
	return p.lines("", secretRotationLines(members))
}
