package nodes

import (
	"fmt"
	"math"
	"math/rand/v2"
	"time"
)

// This file draws the cases of the campaign in sick_test.go.

// sickness is a way in which a node is half alive.
type sickness string

const (
	isCutOff      sickness = "is cut off"
	cannotSend    sickness = "cannot send"
	cannotReceive sickness = "cannot receive"
	losesOnePeer  sickness = "is cut off from one peer"
	pauses        sickness = "pauses"
	losesPackets  sickness = "loses packets"
	delaysPackets sickness = "delays packets"
	hasHungDisk   sickness = "has a hanging disk"
	crashes       sickness = "crashes"
)

// healthyOperation is what the operator does to the healthy nodes during the sickness.
type healthyOperation string

const (
	noOperation healthyOperation = "none"
	reloadAll   healthyOperation = "a reload"
	restartOne  healthyOperation = "a restart"
	deployAll   healthyOperation = "a deploy"
)

// forever is longer than any run.
const forever = time.Hour

// sickPlan is one case of the campaign.
type sickPlan struct {
	seed          uint64
	job           initJob
	nodes         int
	auto, distant bool

	sick     int // the machine
	sickness sickness
	// The node alternates between its sickness and health, and begins with the sickness.
	badFor, wellFor time.Duration
	loss            float64       // in each direction, for losesPackets
	delay           time.Duration // in each direction, for delaysPackets

	operation   healthyOperation
	operationAt time.Duration // after the sickness has begun
	// busySick sends calm requests to the sick node too. They are not judged.
	busySick bool
	// floodedNodes is the number of healthy nodes at which a low class floods the budget.
	floodedNodes int
}

func drawSickPlan(seed uint64) sickPlan {
	rng := rand.New(rand.NewPCG(seed, 106))
	jobs := initJobs()
	p := sickPlan{seed: seed, job: jobs[rng.IntN(len(jobs))], nodes: 3 + rng.IntN(7), operation: noOperation}
	p.auto = rng.IntN(2) == 0
	p.distant = rng.IntN(2) == 0
	p.busySick = rng.IntN(2) == 0
	p.sick = rng.IntN(p.nodes)
	p.drawSickness(rng)
	if p.job.floodedClass != "" {
		p.floodedNodes = 1 + rng.IntN(p.nodes-1)
	}
	if rng.IntN(2) == 0 {
		p.drawOperation(rng)
	}
	return p
}

func (p *sickPlan) drawSickness(rng *rand.Rand) {
	all := []sickness{isCutOff, isCutOff, cannotSend, cannotReceive, losesOnePeer, pauses, pauses, losesPackets, losesPackets, delaysPackets, hasHungDisk, crashes}
	p.sickness = all[rng.IntN(len(all))]
	p.badFor = logUniform(rng, 200*time.Millisecond, 15*time.Second)
	p.wellFor = logUniform(rng, 50*time.Millisecond, 15*time.Second)
	steady := rng.IntN(2) == 0
	switch p.sickness {
	case losesPackets:
		p.loss = float64(10+rng.IntN(86)) / 100
	case delaysPackets:
		p.delay = logUniform(rng, 300*time.Millisecond, 3*time.Second)
	case hasHungDisk:
	case crashes: // a supervisor does not restart a process more often
		p.wellFor, steady = max(p.wellFor, time.Second), false
	default:
		steady = false
	}
	if steady {
		p.badFor = forever
	}
}

func (p *sickPlan) drawOperation(rng *rand.Rand) {
	p.operation = []healthyOperation{reloadAll, restartOne, deployAll}[rng.IntN(3)]
	p.operationAt = time.Duration(rng.Int64N(int64(25 * time.Second)))
	if runningHealthy := p.nodes - 2; 2*runningHealthy <= p.nodes { // a stop would leave the healthy nodes no majority
		p.operation = reloadAll
	}
}

// logUniform draws each order of magnitude equally often.
func logUniform(rng *rand.Rand, least, most time.Duration) time.Duration {
	factor := math.Pow(float64(most)/float64(least), rng.Float64())
	return time.Duration(float64(least) * factor).Round(time.Millisecond)
}

func (p sickPlan) String() string {
	how := string(p.sickness)
	switch p.sickness {
	case losesPackets:
		how += fmt.Sprintf(" (%.0f %%)", 100*p.loss)
	case delaysPackets:
		how += fmt.Sprintf(" (%v)", p.delay)
	default:
	}
	if p.badFor != forever {
		how += fmt.Sprintf(" for %v, and is well for %v", p.badFor, p.wellFor)
	}
	return fmt.Sprintf("seed %d: job %s, %d nodes, auto: %t, distant: %t; machine %d %s; operation: %s at %v; requests at the sick node: %t",
		p.seed, p.job.name, p.nodes, p.auto, p.distant, p.sick, how, p.operation, p.operationAt.Round(time.Millisecond), p.busySick)
}
