package waiting

import (
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/queue"
)

// Budgets is a queued request's charges to its budgets. Package charging implements it. It is an interface so
// that a program which uses only key limits does not link that package, and with it the model gateway.
type Budgets interface {
	// AppendNeeds appends the costs that the request is certain to pay.
	AppendNeeds([]queue.Need) []queue.Need
	// AppendSupplies appends an upper bound on the future admissions of each limit that AppendNeeds names.
	AppendSupplies([]queue.Supply) []queue.Supply
	// Lead calls [enforce.Wait.Lead] with the tickets of the latest attempt.
	Lead(w *enforce.Wait, o enforce.Outlook, waited time.Duration) queue.AttemptResult
	// EndWait is called when the request has left the queue.
	EndWait()
	// RefuseFor counts a refusal without an attempt. It returns false if the shortfall concerns none of the budgets.
	RefuseFor(queue.Shortfall) bool
}

type noBudgets struct{}

func (noBudgets) AppendNeeds(to []queue.Need) []queue.Need { return to }

func (noBudgets) AppendSupplies(to []queue.Supply) []queue.Supply { return to }

func (noBudgets) Lead(*enforce.Wait, enforce.Outlook, time.Duration) queue.AttemptResult {
	return queue.AttemptResult{}
}

func (noBudgets) EndWait() {}

func (noBudgets) RefuseFor(queue.Shortfall) bool { return false }
