package charging

import "fmt"

// FloodMark returns the text that lets a proxy repeat the bill's refusal for other requests, or "" if it may
// not. The text has the seconds for which it may, and the budget, class and cost of those requests.
func (bill *Bill) FloodMark(onArrival bool) string {
	if len(bill.charges) != 1 {
		return ""
	}
	lasts, charge := bill.tickets()[0].FloodedFor(onArrival), &bill.charges[0]
	if lasts == 0 {
		return ""
	}
	return fmt.Sprintf("%.3f %s/%s/%d", lasts.Seconds(), charge.To.Budget, charge.To.Name, charge.Cost)
}
