package tokenwait

import "context"

// Front is embedded in limit.Class. It lets middleware make a decision that may wait, without adding
// to the public API. The type parameters avoid an import cycle.
type Front[Call, Decision any] struct {
	decide func(context.Context, Call) Decision
}

// NewFront returns the Front through which [Decide] calls decide.
func NewFront[Call, Decision any](decide func(context.Context, Call) Decision) Front[Call, Decision] {
	return Front[Call, Decision]{decide}
}

func (f *Front[Call, Decision]) behind() *Front[Call, Decision] { return f }

// Decide is the Decide method of a *limit.Class for a server's request, which may wait for tokens from
// peers within ctx's deadline.
func Decide[Call, Decision any](ctx context.Context, class interface{ behind() *Front[Call, Decision] }, call Call) Decision {
	return class.behind().decide(ctx, call)
}
