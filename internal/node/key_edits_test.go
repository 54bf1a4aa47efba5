package node

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/model/api"
)

// keyedCluster starts three nodes with the key limit l.
func keyedCluster(t *testing.T, amount string) (nodes []*testNode, setups []setup) {
	for _, name := range []string{"a", "b", "c"} {
		s := setup{name: name, dir: t.TempDir()}
		if len(nodes) > 0 {
			s.seed = nodes[0].node.gossip.Addr()
		}
		nodes, setups = append(nodes, beginText(t, s, s.onlyKeyLimits(amount))), append(setups, s)
	}
	awaitKeyLimit(t, "20/month", nodes...)
	eventually(t, "the nodes agree", func() bool { return nodes[0].liveMembers() == 3 && nodes[0].status().Digests == 1 })
	time.Sleep(5 * time.Second)
	return nodes, setups
}

// spend sends requests with one key to the nodes in turn, and returns how many are admitted.
func spend(requests int, nodes ...*testNode) (admitted int) {
	for i := range requests {
		limits := nodes[i%len(nodes)].node.Keys().Limits()
		e := limits.Entries[0]
		charges, _ := e.AppendCharges(nil, e.Hash([]byte("k")), "", 1)
		if limits.Decide(context.Background(), charges) {
			admitted++
		}
		time.Sleep(10 * time.Millisecond)
	}
	return admitted
}

func (l *testNode) deploy(file string) {
	l.awaitChange(l.change(api.ChangeRequest{File: file, Revert: true}).Epoch, api.ChangeInForce)
	time.Sleep(5 * time.Second)
}

func TestAChangeOfHowALimitCountsKeepsTheDaysAndTheMonthsCount(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		nodes, setups := keyedCluster(t, "20/month")
		used := spend(2, nodes...)
		for _, settings := range []string{
			"20/month, strict: true", "20/month, count_status: [200]", "20/month", "[99/s, 20/month], burst: 99",
			"[99/s, 20/month], window: sliding", "20/month, strict: true", "20/month",
		} {
			nodes[0].deploy(keyLimitFile(settings))
			used += spend(2, nodes...)
		}
		nodes[2].end()
		nodes[2] = beginText(t, setups[2], setups[2].onlyKeyLimits("20/month"))
		awaitKeyLimit(t, "20/month", nodes...)
		if rest := spend(30, nodes...); used != 16 || rest != 4 {
			t.Errorf("the key got %d during the changes and then %d, want 16 and 4", used, rest)
		}
		time.Sleep(time.Second)
		usage, err := nodes[1].client().KeyUsage(context.Background(), api.KeyUsageRequest{Name: "l", Keys: []string{"k"}}, func(int, int) {})
		if err != nil || *usage.Keys[0].Used != 20 || *usage.Total != 20 {
			t.Errorf("the export is %+v, %v", usage, err)
		}

		nodes[0].deploy(keyLimitFile("[3/day, 99/month]"))
		used = spend(2, nodes...)
		nodes[0].deploy(keyLimitFile("[3/day, 99/month], strict: true"))
		if used += spend(9, nodes...); used != 3 {
			t.Errorf("the key got %d of 3/day", used)
		}
	})
}

func TestAnEditThatWouldRestartTheMonthNeedsANewName(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		nodes, setups := keyedCluster(t, "20/month")
		const fix = "give the limit a new name"
		perClient := strings.Replace(keyLimitFile("20/month"), "header: K", "client: true", 1)
		for _, file := range []string{perClient, keyLimitFile("$20/month")} {
			nodes[0].expectRefused(t, api.ChangeRequest{File: file}, 400, fix)
		}
		mustLog(t, nodes[1].reload(strings.Replace(setups[1].onlyKeyLimits("20/month"), "header: K", "client: true", 1)), fix)

		used := spend(15, nodes...)
		nodes[0].deploy(strings.Replace(keyLimitFile("20/month"), "header: K", "header: X-Key", 1))
		if used += spend(15, nodes...); used != 20 {
			t.Errorf("with the header renamed, the key got %d in all", used)
		}
		nodes[0].deploy(strings.Replace(perClient, "name: l", "name: l-2", 1))
		if e := nodes[2].node.Keys().Limits().Entries; len(e) != 1 || e[0].Name != "l-2" {
			t.Error("the new name is not in force")
		}
	})
}
