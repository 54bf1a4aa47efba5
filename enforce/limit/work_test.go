package limit

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/enforce"
)

func TestWorkPaysAllBudgetsOrNoneAndThenItsTrueCost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls, _, _ := steady(10, time.Second)
		tokens, _, set := steady(1000, time.Second)
		time.Sleep(time.Minute)
		left := func(wantCalls, wantTokens int64) {
			t.Helper()
			if c, n := calls.Quota().Tokens, tokens.Quota().Tokens; c != wantCalls || n != wantTokens {
				t.Errorf("%d calls and %d tokens left, want %d and %d", c, n, wantCalls, wantTokens)
			}
		}
		uses := []Use{{Class: calls}, {tokens, 600}}
		first, second := Try(Call{}, uses...), Try(Call{}, uses...)
		if !first.OK() || second.OK() || second.Delay().Round(time.Millisecond) != 200*time.Millisecond {
			t.Fatalf("first %v, second %v with delay %v", first.OK(), second.OK(), second.Delay())
		}
		second.SetCost(tokens, 0)
		first.SetCost(tokens, -1)
		left(9, 400)
		first.SetCost(tokens, 100)
		first.SetCost(tokens, 100)
		left(9, 900)

		first.SetCost(tokens, 5400)
		began := time.Now()
		short, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := Await(short, Call{}, uses...); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("in debt: %v", err)
		}
		if _, err := Await(t.Context(), Call{}, uses...); err != nil || time.Since(began).Round(time.Second) != 5*time.Second {
			t.Errorf("%v after %v, want admission after 5s", err, time.Since(began))
		}
		if _, err := Await(t.Context(), Call{}, Use{tokens, 2000}); !errors.Is(err, ErrCost) {
			t.Errorf("above the bucket, without a typical cost: %v", err)
		}
		set.Close()
		if _, err := Await(t.Context(), Call{}, uses...); !errors.Is(err, ErrClosed) {
			t.Errorf("closed: %v", err)
		}
	})
}

func TestWorkAboveTheTypicalCostPassesAndLeavesADebt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tokens, node, set := steady(1000, time.Second)
		node.limiter.Store(node.limiter.Load().Succeed(0, enforce.LimiterConfig{Classes: 1, LargestCost: 1000}, []int{0}, rate(1000)))
		set.Renew(node)
		time.Sleep(time.Minute)
		first, second := Try(Call{}, Use{tokens, 9000}), Try(Call{}, Use{tokens, 9000})
		if !first.OK() || second.Delay().Round(time.Second) != 9*time.Second {
			t.Errorf("first %v; the second waits %v, want 9s", first.OK(), second.Delay())
		}
	})
}
