package replication_test

import (
	"fmt"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// key is one count with its rule. Its methods build the messages about it.
type key struct {
	ID   uint64
	Rule count.Rule
}

const day = 24 * time.Hour

func hourly(limit int64) count.Rule    { return count.Rule{Limit: limit, Period: time.Hour} }
func perSecond(limit int64) count.Rule { return count.Rule{Limit: limit, Period: time.Second} }

// monthly returns the rule of a calendar month that ends in ten days.
func monthly(limit int64) count.Rule {
	return count.Rule{Limit: limit, Period: month, WindowLeft: 10 * day}
}

func bucket(burst int64, fillsIn time.Duration) count.Rule {
	return count.Rule{Kind: count.Bucket, Limit: burst, Burst: burst, Period: fillsIn}
}

func strict(r count.Rule) count.Rule {
	r.Strict = true
	return r
}

func sum(r count.Rule) count.Rule {
	r.Sum = true
	return r
}

func sliding(r count.Rule) count.Rule {
	r.Kind = count.Sliding
	return r
}

func unconserved(r count.Rule) count.Rule {
	r.Unconserved = true
	return r
}

func estimated(r count.Rule) count.Rule {
	r.Estimated = true
	return r
}

func (k key) costing(cost int64) *replication.Request {
	return &replication.Request{ID: k.ID, Rule: k.Rule, Cost: cost}
}

// needing returns a token request for one client request, which also asks for a lease of spare tokens.
func (k key) needing(cost, spare int64) wire.TokenRequest {
	return wire.TokenRequest{ID: k.ID, Rule: k.Rule, Need: cost, Minimum: cost, Spare: spare}
}

func (k key) owing(debt int64) wire.TokenRequest {
	return wire.TokenRequest{ID: k.ID, Rule: k.Rule, Debt: debt}
}

func (k key) returning(tokens int64, tag uint32) wire.TokenReturn {
	return wire.TokenReturn{ID: k.ID, Rule: k.Rule, Tokens: tokens, Tag: tag, All: true}
}

// shard returns a shard of a window that has just begun, or of the current calendar window.
func (k key) shard(tag uint32, used int64) count.Copy {
	return count.Copy{ID: k.ID, Tag: tag, Used: used, TTL: k.Rule.Lifetime(), Persistent: k.Rule.Persistent()}
}

func (k key) part(cost int64) wire.Part { return wire.Part{ID: k.ID, Rule: k.Rule, Cost: cost} }

// hold returns a part that opens a hold for a minute.
func (k key) hold(cost int64) wire.Part {
	p := k.part(cost)
	p.TTL = time.Minute
	return p
}

// beside returns another count of the same client, which is in the same slot.
func (k key) beside(number uint64, rule count.Rule) key { return key{k.ID ^ number<<20, rule} }

func command(op wire.Op, parts ...wire.Part) wire.Command {
	return wire.Command{Op: op, Key: wire.NoBan(parts[0].ID), Parts: parts}
}

// settling returns the settlement of a hold that a command has granted.
func settling(held wire.Part, granted wire.PartResult, actual int64) wire.Command {
	held.Tag, held.Ticket, held.Actual = granted.Tag, granted.Ticket, actual
	return command(wire.Settle, held)
}

func encode(item any) []byte {
	out := wire.NewWriter()
	switch item := item.(type) {
	case wire.Hello:
		item.Code(out.Begin(wire.KindHello))
	case wire.Reliability:
		item.Code(out.Begin(wire.KindReliability))
	case wire.Support:
		item.Code(out.Begin(wire.KindSupport))
	case wire.TokenRequest:
		item.Code(out.Begin(item.Kind()))
	case wire.TokenResponse:
		item.Code(out.Begin(item.Kind()))
	case wire.TokenReturn:
		item.Code(out.Begin(wire.KindTokenReturn))
	case wire.Adjustment:
		item.Code(out.Begin(wire.KindAdjustment))
	case wire.LeaseReport:
		item.Code(out.Begin(wire.KindLeaseReport))
	case wire.Session:
		item.Code(out.Begin(wire.KindSession))
	case wire.Closure:
		item.Code(out.Begin(wire.KindClosure))
	case wire.Closed:
		item.Code(out.Begin(wire.KindClosed))
	case wire.Recall:
		item.Code(out.Begin(wire.KindRecall))
	case wire.Command:
		item.Code(out.Begin(wire.KindCommand))
	case wire.Result:
		item.Code(out.Begin(wire.KindResult))
	case wire.Proposal:
		item.Code(out.Begin(wire.KindProposal))
	case wire.Vote:
		item.Code(out.Begin(wire.KindVote))
	case wire.ClassState:
		item.Code(out.Begin(wire.KindClassState))
	case wire.Refusals:
		item.Code(out.Begin(wire.KindRefusals))
	case wire.Waitlist:
		item.Code(out.Begin(wire.KindWaitlist))
	case plainCopy:
		out.Begin(wire.KindCopy).Copy((*count.Copy)(&item))
	case strictCopy:
		out.Begin(wire.KindStrictCopy).Copy((*count.Copy)(&item))
	case spentCopy:
		out.Begin(wire.KindSpentCopy).Copy((*count.Copy)(&item))
	case right:
		out.Begin(wire.KindRight).Copy((*count.Copy)(&item))
	default:
		panic(fmt.Sprintf("%T is no item", item))
	}
	return out.Take()
}

// decode returns nil for an item without fields.
func decode(kind wire.Kind, in *wire.Coder) any {
	switch kind {
	case wire.KindHello:
		return read(in, wire.Hello{})
	case wire.KindReliability:
		return read(in, wire.Reliability{})
	case wire.KindSupport:
		return read(in, wire.Support{})
	case wire.KindTokenRequest, wire.KindClassRequest:
		var request wire.TokenRequest
		request.Expect(kind)
		return read(in, request)
	case wire.KindTokenResponse, wire.KindMonthlyResponse, wire.KindOverloadedResponse:
		return read(in, wire.TokenResponse{Monthly: kind == wire.KindMonthlyResponse})
	case wire.KindTokenReturn:
		return read(in, wire.TokenReturn{})
	case wire.KindAdjustment:
		return read(in, wire.Adjustment{})
	case wire.KindLeaseReport:
		return read(in, wire.LeaseReport{})
	case wire.KindSession:
		return read(in, wire.Session{})
	case wire.KindClosure:
		return read(in, wire.Closure{})
	case wire.KindClosed:
		return read(in, wire.Closed{})
	case wire.KindRecall:
		return read(in, wire.Recall{})
	case wire.KindCommand:
		return read(in, wire.Command{})
	case wire.KindResult:
		return read(in, wire.Result{})
	case wire.KindProposal:
		return read(in, wire.Proposal{})
	case wire.KindVote:
		return read(in, wire.Vote{})
	case wire.KindClassState:
		return read(in, wire.ClassState{})
	case wire.KindRefusals:
		return read(in, wire.Refusals{})
	case wire.KindWaitlist:
		return read(in, wire.Waitlist{})
	case wire.KindCopy:
		return plainCopy(readShard(in))
	case wire.KindStrictCopy:
		return strictCopy(readShard(in))
	case wire.KindSpentCopy:
		return spentCopy(readShard(in))
	case wire.KindRight:
		return right(readShard(in))
	}
	return nil
}

func read[T any, P interface {
	*T
	Code(*wire.Coder)
}](in *wire.Coder, item T) T {
	P(&item).Code(in)
	return item
}

func readShard(in *wire.Coder) (shard count.Copy) {
	in.Copy(&shard)
	return shard
}
