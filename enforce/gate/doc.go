// Package gate is the HTTP door: a reverse proxy, and the forward-auth endpoint for nginx,
// Caddy, HAProxy and Traefik. It matches a request, has it decided, and answers.
//
// # The way of a request
//
// Read these files under enforce/ in this order. What they call elsewhere can be taken by
// its name.
//
//  1. internal/httpserver/server.go accepts the connection, and net/http calls the handler.
//  2. gate/serve.go is that handler. It matches, admits, and then passes or refuses.
//  3. internal/match/match.go reads client, host and path, and finds the rules.
//  4. gate/way.go has writeBill and pay, which lead to step 5, and send, which leads to step 10.
//  5. internal/billing/bill.go writes a ticket for each charge of the rules, and hands them in.
//  6. internal/admit/ticket.go takes a ticket through Decide: resolve, take and count.
//  7. internal/tenant/tenant.go finds the tenant, if there is one, and charges its own bound and limit.
//  8. internal/bucket/take.go takes the tokens of class and budget.
//  9. gate/answer.go refuses with what step 11 finds, or prepares the request and passes it on.
//  10. internal/proxy/send.go sends it to a backend, and to another after a failure.
//  11. internal/admit/binding.go finds the limit that binds it, for the quota fields.
//  12. internal/proxy/relay.go brings the answer back.
//
// Other steps do something only where they are configured:
//
//   - Before step 3, the team's key (gate/auth.go), and bounds on requests in flight
//     (internal/proxy/crowd.go, which also refuses CONNECT and loops).
//   - Before step 4, the body and its model (gate/body.go, which leads to internal/proxy/body.go).
//   - Before pay, a seat (internal/proxy/crowd.go), and key limits (gate/keys.go, which leads to
//     internal/keydoor/tab.go). A refused request may wait and repeat these and steps 6 to 8
//     (gate/wait.go), unless it cannot make it in time (gate/hopeless.go).
//   - From step 5 to step 12, costs that show in the answer (internal/billing/measure.go).
//   - In step 6, several tickets that pass all or none (internal/admit/all.go).
//   - After step 7, what a tenant of a fair class must leave for the others (internal/tenant/reserve.go).
//   - In step 8, a bucket that all nodes share (internal/admit/joint.go).
//   - In step 10, failover for calls to a model and for backends with budgets (internal/proxy/failover.go).
//   - In step 12, pacing by egress (internal/billing/egress.go).
//
// # Adding a header
//
//   - A fixed header on the gate's own responses needs no code: set [Config].AddHeaders
//     (add_headers in the file).
//   - On refusals, or for quotas: package [answer], called from answer.go. Envoy's are in
//     enforce/envoy/respond.go, and the proxies' files in docs/guides copy them by name.
//   - On requests to backends: Exchange.header in internal/proxy/forward.go.
//   - On relayed responses: Gate.pass in answer.go, and quotafields.go for a backend's own quota fields.
//   - To classify by a header, set [Match].Headers or [TenantSource].Header. The forwarding
//     headers are read in internal/match/match.go.
//
// # Guarantees
//
// Forwarding headers count only from trusted hops. A request that matches no rule is
// counted and handled as OnUnknown says. A request is charged once, and never goes to a
// second backend if the first may have processed it, unless it is a call to a language model or
// its backends have budgets of their own. Metrics are labelled only by configured
// names, so clients cannot create series.
//
// A Gate is safe for concurrent use and New starts nothing. A Server's goroutines end with
// Serve, except those of connections, which end with Shutdown or Close. The lookup of a
// backend's name ends with the last gate that has the backend.
package gate
