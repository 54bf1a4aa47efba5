// Package cost charges requests whose cost is known only from their response.
//
// Its API may change at any time.
//
// [Bill.Admit] charges an estimate (bill.go, estimate.go). A [Meter] raises the charge while the
// response arrives, and corrects it at the end (meter.go; tokens.go for language models). A charge
// that exceeds the tokens in a bucket becomes a debt, which must be repaid before the bucket admits
// another request. Package gate uses this package for proxied requests.
//
// # Invariants
//
//   - A request pays between 1 and Rule.Max, so no refund exceeds the amount taken.
//   - A charge decreases at most once, at the end, and never if the response did not report its
//     cost. The exception is ByModel, which also decreases when the response states its input,
//     and refunds the unused part of max_tokens if the provider does.
//   - With at most n requests in flight, the requests admitted in any window pay at most n x
//     (largest estimate + Max) more than the limiter's bound, or n x Max more if the estimate is
//     fixed.
//
// The package reads no clock and does not buffer bodies. docs/reference/costs.md lists the charge
// for each kind of response.
package cost

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/subak-io/subak/enforce"
)

// Rule says how a request's cost is estimated and measured. Costs are in the budget's units.
type Rule struct {
	// Cost is the cost of a typical request; 0 means 1. It must not exceed the limiter's
	// LargestCost.
	Cost     int64
	Estimate Estimate
	// BytesPerUnit converts the size of a text into units. 0 means 4.
	BytesPerUnit int64
	Measure      Measure
	// Fields are the headers, or dotted JSON paths, whose values add up to the cost.
	Fields []string
	// Max is the maximum charge for one request. It is required unless the cost is fixed.
	Max int64
	// Unreported is the minimum charge if the response does not report its cost. 0 means Cost.
	Unreported int64
}

// Estimate selects how a request is charged until its true cost is known.
type Estimate uint8

// The estimation methods.
const (
	Fixed    Estimate = iota // Rule.Cost
	ByBody                   // Rule.Cost plus the size of the request's body
	ByRecent                 // the mean cost of the tenant's recent requests
	// ByModel charges the tokens that a language model's provider reserves for the prompt and
	// max_tokens. It requires a measure of tokens. Requests whose body the gate has not parsed pay
	// Rule.Cost.
	ByModel
)

// Measure selects the source of a request's true cost.
type Measure uint8

// The sources of the true cost.
const (
	None         Measure = iota // the estimate is the cost
	Bytes                       // the size of the response body
	Time                        // milliseconds until the response ends
	Header                      // numbers in response headers or trailers
	JSON                        // numbers in JSON, JSON lines or event streams
	Tokens                      // the usage that a language model's API reports
	InputTokens                 // only the input tokens of that usage
	OutputTokens                // only the output tokens of that usage
)

// ReadsBody reports whether the measure parses the response body.
func (m Measure) ReadsBody() bool { return m >= JSON }

// CountsTokens reports whether the measure counts the tokens of a language model.
func (m Measure) CountsTokens() bool { return m >= Tokens }

// NeedsFields reports whether the measure reads Rule.Fields.
func (m Measure) NeedsFields() bool { return m == Header || m == JSON }

// Varies reports whether requests can differ in their cost.
func (r *Rule) Varies() bool { return r.Measure != None || r.Estimate != Fixed }

// Validate returns the first error in the rule.
func (r *Rule) Validate() error {
	switch {
	case r.Estimate > ByModel || r.Measure > OutputTokens:
		return errors.New("no such estimate or measure")
	case r.Estimate == ByModel && !r.Measure.CountsTokens():
		return errors.New("the estimate model needs a measure of tokens")
	case min(r.Cost, r.BytesPerUnit, r.Unreported, r.Max) < 0 || max(r.Cost, r.Max) > enforce.MaxCost:
		return fmt.Errorf("costs must be within 0..%d", int64(enforce.MaxCost))
	case r.Varies() && r.Max < max(r.Cost, r.Unreported, 1):
		return fmt.Errorf("max %d: want at least cost and unreported", r.Max)
	case r.Measure.NeedsFields() != (len(r.Fields) > 0):
		return errors.New("the measures header and json need fields, and the others take none")
	}
	return nil
}

// unitsOf converts a size in bytes to budget units, rounding up.
func (r *Rule) unitsOf(bytes int64) int64 {
	if bytes <= 0 {
		return 0
	}
	return min((bytes-1)/r.bytesPerUnit()+1, enforce.MaxCost)
}

func (r *Rule) bytesPerUnit() int64 { return min(cmp.Or(r.BytesPerUnit, 4), enforce.MaxCost) }
