// Package admit is the one way of a request through the limits of a node. A door fills in a
// [Ticket] for each budget that the request draws on, and the tickets take four steps:
//
//  1. Resolve finds what the request must pay: its class, its tenant, and its mark if it is a
//     repeat. The later steps use what it has found.
//  2. Check asks every limit of every ticket, and takes nothing. So a call that one budget
//     refuses costs the others nothing. A lone ticket skips this step.
//  3. Take charges the tenant, the class and the budget. If one of them refuses, the others
//     get their tokens back, and the ticket has the cause that it gave.
//  4. Count records the outcome as demand, in the tenant's standing, and against repeats.
//
// The door keeps the tickets, to ask for the limit that binds, and to adjust or refund.
//
// # Reading order
//
//  1. ticket.go: the four steps.
//  2. ../tenant/tenant.go: who the tenant is, and its own bound and limit.
//  3. ../tenant/reserve.go: what a tenant of a fair class must leave for the others.
//  4. ../bucket/take.go: the tokens of class and budget.
//  5. after.go: what the door does with the ticket on the way back.
//  6. binding.go: which limit the client is told of.
//
// book.go charges costs that come without a ticket.
// all.go takes the same steps for several tickets. quick.go is for speed only: it decides the
// usual cases without a ticket, and as a ticket would.
//
// # Where a limit that asks another node belongs
//
// Between check and take. After check, a request that this node refuses anyway costs no
// message. Before take, nothing is held while the answer is on its way. Resolve finds what the
// node has of such a limit, and check reports that it is too little with a cause of its own.
// This package never blocks, so the door waits for the answer, counts nothing meanwhile, and
// starts the tickets again. Take then spends the answer beside the tenant's bound.
//
// # Where a request waits
//
// In the door, after count. A refused ticket holds no tokens, has counted as demand once, and
// tells by its cause whether waiting can help, and by RetryAfter for how long. [Ticket.Again]
// then takes without counting the demand twice; [Ticket.Offer] counts a request that joins a
// queue without trying. enforce/limit waits in this way. A reverse proxy sets [Ticket.Waits]
// instead, and keeps up the demand of its queue by [Ticket.AddWaitingDemand].
//
// # Concurrency
//
// A Limiter is safe for concurrent use. A Ticket has one owner. No decision blocks or
// allocates, and the package reads no clock.
package admit
