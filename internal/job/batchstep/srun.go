// SPDX-License-Identifier: Apache-2.0

package batchstep

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/creack/pty"
	"golang.org/x/term"

	"github.com/volley-batch/volley/internal/job/batchscript"
)

// failureDelay is how long the failure of a rank waits for others, with which it shares a line.
const failureDelay = 100 * time.Millisecond

// RunSrun is `srun` inside a job (see [IsInJob]), and returns its exit code: the highest of its ranks. It blocks until
// they have ended, uses the standard streams of the process, and leaves handlers for its signals.
func RunSrun(args []string) int {
	code, err := runSrun(args)
	if err != nil {
		fmt.Fprintln(os.Stderr, "srun: error:", err)
		return max(code, 1)
	}
	return code
}

// srun starts the ranks of one step, through a `volley batch-step ranks` for each node. Only one goroutine uses it.
type srun struct {
	plan  *srunPlan
	job   *description
	grant *grant
	env   environment // the caller's
	files srunFiles
	// hasTerminal says that the first rank gets a terminal like srun's own.
	hasTerminal bool

	nodes   []*srunNode
	writers [][2]*rankWriter // by rank
	events  chan nodeEvent
	signals chan os.Signal // for the ranks

	highestCode int
	failures    map[failure][]int // not yet reported
}

// srunNode is one node of a step.
type srunNode struct {
	name   string
	launch nodeLaunch
	link   *link
	// running counts its ranks that have not ended.
	running int
	// tookInput has a channel for each rankOrder.Rank with input.
	tookInput map[int]chan struct{}
	ended     chan struct{}
}

// nodeEvent has no rankEvent at the end of the node.
type nodeEvent struct {
	node *srunNode
	*rankEvent
}

func runSrun(args []string) (code int, err error) {
	s := &srun{env: newEnvironment(os.Environ()), events: make(chan nodeEvent), signals: make(chan os.Signal, 16), failures: map[failure][]int{}}
	s.plan, err = parseSrun(args, s.env)
	if err != nil {
		return 0, err
	}
	reply, err := askStep(&controlRequest{Describe: true})
	if err != nil {
		return 0, err
	}
	s.job = reply.Description
	if err := s.plan.layOut(s.job.Allocation, s.env); err != nil {
		return 0, err
	}
	if s.plan.options.HasAny("--test-only") {
		return 0, nil
	}
	if err := s.checkPlacement(); err != nil {
		return 0, err
	}
	s.plan.claim.ProcessGroup = syscall.Getpgrp()
	stepLink, reply, err := callStep(&controlRequest{Claim: &s.plan.claim})
	if err != nil {
		return 0, err
	}
	defer stepLink.close()
	s.grant = reply.Grant
	signal.Notify(s.signals, syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGALRM)
	go s.receiveSignals(stepLink)

	s.hasTerminal = s.plan.options.HasAny("--pty") && term.IsTerminal(syscall.Stdin)
	if err := s.prepareNodes(); err != nil {
		return 0, err
	}
	inputs, err := s.openInputs()
	if err != nil {
		return 0, err
	}
	if s.hasTerminal {
		state, err := term.MakeRaw(syscall.Stdin)
		if err != nil {
			return 0, fmt.Errorf("--pty: %w", err)
		}
		defer s.reportFailures()
		defer func() { _ = term.Restore(syscall.Stdin, state) }() // it has hung up
		signal.Notify(s.signals, syscall.SIGWINCH)
	}
	for i, node := range s.nodes {
		if err := s.startNode(node, s.job.Allocation.Nodes[s.grant.Places[i].Node].ShellHost); err != nil {
			return 0, fmt.Errorf("%s: %w", node.name, err) // the others end with this process
		}
	}
	for rank, input := range inputs {
		go s.sendInput(input, rank)
	}
	err = s.awaitRanks()
	return s.highestCode, err
}

// checkPlacement names the options that would put ranks on other nodes than srun does, which fills one after the other.
func (s *srun) checkPlacement() error {
	if len(s.job.Allocation.Nodes) == 1 {
		return nil
	}
	if s.plan.options.HasAny("--nodefile") {
		return errors.New("--nodefile is not supported by Volley: name the nodes with --nodelist")
	}
	if method, _, _ := strings.Cut(s.plan.options["--distribution"], ":"); !slices.Contains([]string{"", "*", "block"}, method) {
		fmt.Fprintf(os.Stderr, "srun: --distribution=%s has no effect here: the ranks fill one node after the other\n", method)
	}
	return nil
}

// prepareMPI leaves the ranks of an MPI program to mpirun if all are on this machine. env is what they get.
func (s *srun) prepareMPI(dir string, env environment) {
	command := locateCommand(s.plan.command, dir, env["PATH"])
	isMPI := usesMPI(command, dir)
	_, launcherErr := findProgram("mpirun", env["PATH"])
	isOnOneMachine := s.job.Allocation.Nodes[0].ShellHost == ""
	switch {
	case isMPI && isOnOneMachine && launcherErr == nil:
		s.plan.leaveRanksToMPIRun(command, env)
	case isMPI, strings.Contains(s.plan.options["--mpi"], "pmi") && s.plan.countRanks() > 1:
		s.warnOfMissingPMI()
	}
}

// warnOfMissingPMI warns once in a task.
func (s *srun) warnOfMissingPMI() {
	if err := os.Mkdir(privateDir(s.job.PrivateDir).path("warned-of-pmi"), 0o700); !errors.Is(err, os.ErrExist) {
		fmt.Fprintln(os.Stderr, "srun: there is no PMI here, so the ranks of an MPI program do not find each other; start it with mpirun")
	}
}

// receiveSignals ends the ranks if the step ends, which an srun in another session would outlive.
func (s *srun) receiveSignals(stepLink *link) {
	for {
		var reply controlReply
		if stepLink.receive(&reply) != nil {
			s.signals <- syscall.SIGKILL
			return
		}
		s.signals <- reply.Signal
	}
}

// prepareNodes opens the files for output.
func (s *srun) prepareNodes() error {
	a := s.job.Allocation
	nodeEnv := newEnvironment(s.job.NodeEnv)
	dir, err := os.Getwd()
	if err != nil {
		return err
	}
	where := folders{submitted: s.job.SubmittedDir, top: s.job.TopDir, start: dir}
	where.start = where.resolve(s.plan.request.Chdir)
	s.files = srunFiles{plan: s.plan, folders: where, isRestart: s.env["SLURM_RESTART_COUNT"] != "", logs: map[string]*os.File{}}

	env := s.plan.selectExported(s.env, nodeEnv)
	s.plan.setStepVariables(env, a, s.grant)
	if s.job.HasDefaultThreads && env["OMP_NUM_THREADS"] == nodeEnv["OMP_NUM_THREADS"] {
		env["OMP_NUM_THREADS"] = strconv.Itoa(max(s.grant.Places[0].CPUs/s.plan.ranksOfNodes[0], 1))
	}
	s.prepareMPI(where.start, env)
	commands, err := listCommands(s.plan.options, s.plan.command, s.plan.countRanks())
	if err != nil {
		return err
	}
	for i, place := range s.grant.Places[:len(s.plan.ranksOfNodes)] {
		node := &srunNode{name: a.Nodes[place.Node].Name, tookInput: map[int]chan struct{}{}, ended: make(chan struct{})}
		node.launch = nodeLaunch{
			Env: env.list(), Dir: rawStrings{where.start}, Ranks: s.plan.listRanks(a, s.grant, i), MainNode: s.job,
			IsOnOtherNode: a.Nodes[place.Node].ShellHost != "" && (place.Node > 0 || s.env[mainHostVariable] != ""),
		}
		for local := range node.launch.Ranks {
			rank := &node.launch.Ranks[local]
			rank.Command = commands[rank.Number]
			writers, err := s.files.openOutputs(s.describeRank(i, rank.Number))
			if err != nil {
				return err
			}
			rank.JoinsStreams = isSameFile(writers[0].to, writers[1].to)
			if s.hasTerminal && rank.Number == 0 {
				rank.Terminal, _ = pty.GetsizeFull(os.Stdin) // it is a terminal
				writers[0] = &rankWriter{to: os.Stdout, isUnbuffered: true}
			}
			s.writers = append(s.writers, writers)
		}
		node.running = len(node.launch.Ranks)
		s.nodes = append(s.nodes, node)
	}
	return nil
}

func (s *srun) describeRank(stepNode, rank int) batchscript.Task {
	task := s.job.Allocation.Task
	task.Node = s.job.Allocation.Nodes[s.grant.Places[stepNode].Node].Name
	task.NodeIndex = stepNode
	task.Rank = rank
	task.Step = s.grant.Step
	return task
}

// openInputs returns what ranks read, by rankOrder.Rank.
func (s *srun) openInputs() (map[int]io.Reader, error) {
	inputs := map[int]io.Reader{}
	value := s.plan.request.Input
	if s.hasTerminal {
		value = "0"
	}
	for i, node := range s.nodes {
		for local := range node.launch.Ranks {
			rank := &node.launch.Ranks[local]
			isSelected, isFile := selectsRank(value, rank.Number)
			rank.HasInput = isSelected
			if !isSelected {
				continue
			}
			receiver := allRanks
			input := os.Stdin
			if isFile {
				var err error
				if input, err = os.Open(s.files.locate(value, s.describeRank(i, rank.Number))); err != nil {
					return nil, fmt.Errorf("--input: %w", err)
				}
				receiver = rank.Number
			}
			inputs[receiver] = input
			node.tookInput[receiver] = make(chan struct{}, 1)
		}
	}
	return inputs, nil
}

func (s *srun) startNode(node *srunNode, shellHost string) error {
	if !node.launch.IsOnOtherNode {
		shellHost = ""
	}
	link, command, err := startLinked(shellHost, ranksCommand)
	if err != nil {
		return err
	}
	node.link = link
	go func() {
		for {
			event := &rankEvent{}
			if link.receive(event) != nil {
				break
			}
			s.events <- nodeEvent{node, event}
		}
		link.close()
		_ = command.Wait() // it has said what went wrong
		close(node.ended)
		s.events <- nodeEvent{node: node}
	}()
	_ = link.send(&node.launch) // the end of the node follows
	return nil
}

// sendInput sends the next part only when all nodes have taken the last, so that signals never wait behind input.
func (s *srun) sendInput(input io.Reader, rank int) {
	nodes := slices.DeleteFunc(slices.Clone(s.nodes), func(node *srunNode) bool { return node.tookInput[rank] == nil })
	buffer := make([]byte, copyBytes)
	for {
		n, err := input.Read(buffer)
		var sending sync.WaitGroup
		for _, node := range nodes {
			sending.Go(func() {
				_ = node.link.send(&rankOrder{Rank: rank, Input: buffer[:n], EndsInput: err != nil}) // the end of the node follows
				select {
				case <-node.tookInput[rank]:
				case <-node.ended:
				}
			})
		}
		sending.Wait()
		if err != nil {
			return
		}
	}
}

func (s *srun) awaitRanks() (err error) {
	var timeUp, graceUp, reportDue, waitUp <-chan time.Time
	waitSeconds, _ := strconv.Atoi(s.plan.options["--wait"]) // 0: no limit
	if s.plan.request.Time > 0 {
		timeUp = time.After(s.plan.request.Time)
	}
	terminate := sync.OnceFunc(func() {
		s.sendToNodes(&rankOrder{Signal: syscall.SIGTERM})
		graceUp = time.After(s.job.Grace)
	})
	for running := len(s.nodes); running > 0; {
		select {
		case event := <-s.events:
			if event.rankEvent == nil {
				running--
			}
			eventErr := s.handleEvent(event)
			if err == nil {
				err = eventErr
			}
			if eventErr != nil || (s.highestCode != 0 && s.killsOnBadExit()) {
				terminate()
			}
			isEndOfRank := event.rankEvent != nil && event.Exit != nil
			if isEndOfRank && waitSeconds > 0 && waitUp == nil {
				waitUp = time.After(time.Duration(waitSeconds) * time.Second)
			}
			if len(s.failures) > 0 && reportDue == nil && !s.hasTerminal {
				reportDue = time.After(failureDelay)
			}
		case received := <-s.signals:
			s.forwardSignal(received)
		case <-reportDue:
			reportDue = nil
			s.reportFailures()
		case <-timeUp:
			fmt.Fprintf(os.Stderr, "slurmstepd: error: *** STEP %s.%d ON %s CANCELLED AT %s DUE TO TIME LIMIT ***\n",
				s.job.Allocation.Task.JobID, s.grant.Step, s.nodes[0].name, time.Now().Format(slurmTimeLayout))
			terminate()
		case <-waitUp:
			fmt.Fprintf(os.Stderr, "srun: First task exited %ds ago\n", waitSeconds)
			terminate()
		case <-graceUp:
			s.sendToNodes(&rankOrder{Signal: syscall.SIGKILL})
		}
	}
	if !s.hasTerminal {
		s.reportFailures()
	}
	return err
}

func (s *srun) killsOnBadExit() bool {
	value, isSet := s.plan.options["--kill-on-bad-exit"]
	return isSet && value != "0"
}

func (s *srun) handleEvent(event nodeEvent) error {
	node := event.node
	switch {
	case event.rankEvent == nil && node.running > 0:
		return fmt.Errorf("%s: the connection to its ranks is lost", node.name)
	case event.rankEvent == nil:
		return nil
	case event.TookInput:
		node.tookInput[event.Rank] <- struct{}{}
		return nil
	case event.Exit == nil:
		return s.writers[event.Rank][event.Stream].write(event.Output)
	}
	node.running--
	s.highestCode = max(s.highestCode, event.Exit.Code)
	if event.Exit.Code != 0 {
		f := failure{node.name, *event.Exit}
		s.failures[f] = append(s.failures[f], event.Rank)
	}
	return errors.Join(s.writers[event.Rank][0].finish(), s.writers[event.Rank][1].finish())
}

func (s *srun) forwardSignal(received os.Signal) {
	order := &rankOrder{}
	if received == syscall.SIGWINCH && s.hasTerminal {
		order.Terminal, _ = pty.GetsizeFull(os.Stdin) // then the order does nothing
	} else {
		order.Signal, _ = received.(syscall.Signal)
	}
	s.sendToNodes(order)
}

func (s *srun) sendToNodes(order *rankOrder) {
	for _, node := range s.nodes {
		_ = node.link.send(order) // it has ended
	}
}

func (s *srun) reportFailures() {
	byFirstRank := func(a, b failure) int { return slices.Min(s.failures[a]) - slices.Min(s.failures[b]) }
	for _, f := range slices.SortedFunc(maps.Keys(s.failures), byFirstRank) {
		fmt.Fprintln(os.Stderr, describeFailure(f, s.failures[f]))
	}
	clear(s.failures)
}
