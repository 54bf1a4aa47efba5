package tokenwait

import "context"

// Front is embedded in limit.Class. It lets middleware and clients make decisions that may wait, without adding
// to the public API. The type parameters avoid an import cycle.
type Front[Call, Decision any] struct {
	decide     func(context.Context, Call) Decision
	waitToSend func(context.Context, Call) error
}

// NewFront returns the Front through which [Decide] and [WaitToSend] call the given functions.
func NewFront[Call, Decision any](decide func(context.Context, Call) Decision, waitToSend func(context.Context, Call) error) Front[Call, Decision] {
	return Front[Call, Decision]{decide, waitToSend}
}

func (f *Front[Call, Decision]) behind() *Front[Call, Decision] { return f }

// Decide is the Decide method of a *limit.Class for a server's request, which may wait for tokens from
// peers within ctx's deadline.
func Decide[Call, Decision any](ctx context.Context, class interface{ behind() *Front[Call, Decision] }, call Call) Decision {
	return class.behind().decide(ctx, call)
}

// WaitToSend is the WaitN method of a *limit.Class for a client's request, which must still be sent and
// answered within ctx's deadline. It waits for the time that [BeforeSending] allows.
func WaitToSend[Call, Decision any](ctx context.Context, class interface{ behind() *Front[Call, Decision] }, call Call) error {
	return class.behind().waitToSend(ctx, call)
}
