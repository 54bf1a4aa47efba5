package apierror

import (
	"slices"
	"testing"
)

func TestOnlyTheFaultsOfAKeyAreWorthTryingAnotherKey(t *testing.T) {
	for f, want := range map[Fault]struct{ ofKey, ofAccount bool }{
		NoFault: {}, CallerFault: {}, ServerFault: {}, RateLimited: {},
		KeyRejected: {true, true}, NoCredit: {true, true}, KeyLimited: {true, false},
	} {
		if f.OfKey() != want.ofKey || f.OfAccount() != want.ofAccount {
			t.Errorf("fault %d: got %v and %v, want %+v", f, f.OfKey(), f.OfAccount(), want)
		}
	}
}

// Gemini rejects a key with 400, Anthropic reports a lack of credit with 400, and OpenAI with 429.
func TestTheStatusesThatMayBlameAKey(t *testing.T) {
	for status := 100; status < 600; status++ {
		if want := slices.Contains([]int{400, 401, 402, 403, 429}, status); MayBlameKey(status) != want {
			t.Errorf("%d: want %v", status, want)
		}
	}
}
