package usage

import (
	"bytes"
	"fmt"
)

const header = "month,node,budget,class,tenant,name,requests,used,refusals,refused"

// CSV formats the totals with one line per tenant and class. No field needs quoting. The last line
// of each class is the overflow account, [Other].
func (b *Totals) CSV(node string) []byte {
	out := bytes.NewBufferString(header + "\n")
	for _, c := range b.classes() {
		accounts := b.Classes[c]
		for _, id := range append(accounts.Heaviest(), Other) {
			a, tenant := accounts[id], id.String()
			if id == Other {
				tenant = "other"
			}
			fmt.Fprintf(out, "%s,%s,%s,%s,%s,%s,%d,%d,%d,%d\n", b.Month, node, c.Budget, c.Name, tenant, Field(a.Name), a.Requests, a.Used, a.Refusals, a.Refused)
		}
	}
	return out.Bytes()
}
