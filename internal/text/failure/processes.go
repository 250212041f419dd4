// SPDX-License-Identifier: Apache-2.0

package failure

import (
	"slices"
	"strings"
)

var (
	// lostPeerMarks are for a line in lower case. Among ranks, such an error mostly means that another has ended or hangs.
	lostPeerMarks = marks{anywhere: []string{
		"closed by peer", "reset by peer", "closed by remote peer", "broken pipe", "connection refused", "connection was likely closed",
		"ncclremoteerror", "distnetworkerror", "diststoreerror", "rendezvousconnectionerror", "collective operation timeout",
	}}
	// stopMarks are for what a program says when it is told to end.
	stopMarks  = marks{atStart: []string{"KeyboardInterrupt", "SystemExit"}, anywhere: []string{".SignalException: ", "SIGTERM"}}
	chainMarks = marks{atStart: []string{"During handling of the above exception", "The above exception was the direct cause"}}
	// launcherMarks are for what torchrun says about its processes.
	launcherMarks = marks{anywhere: []string{".ChildFailedError:", ".SignalException: ", "failed (exitcode: ", " closing signal SIG"}}
)

// isEcho reports whether an error only follows from that of another process.
func isEcho(line string) bool {
	if code := parseLaunchedExit(line); code != "" {
		return code == "-15" || code == "-6" // it was told to end, or NCCL has aborted it after a timeout
	}
	return consequenceMarks.areIn(line) || lostPeerMarks.areIn(strings.ToLower(line))
}

// parseLaunchedExit returns the exit code in torchrun's line about the first of its processes to fail, or "". A signal is negative.
func parseLaunchedExit(line string) string {
	_, rest, _ := strings.Cut(line, "failed (exitcode: ")
	code, _, _ := strings.Cut(rest, ")")
	return code
}

// findSilentCrash returns torchrun's line about a process that has not ended with an exception, if there is one.
func findSilentCrash(lines []string) []reasonLine {
	for _, line := range slices.Backward(lines) {
		if code := parseLaunchedExit(line); code != "" && code != "1" && !isEcho(line) {
			return []reasonLine{{text: cleanLine(line), rank: rankConsequence}}
		}
	}
	return nil
}

// processError is an exception of one of several processes that write to one stream.
type processError struct {
	reasonLine
	// prefix is what PyTorch has put before its lines, if anything.
	prefix string
}

// findErrors returns the errors with which the processes of a launcher have ended, the first one first and echoes last.
// For other output it returns just the line that tells the most.
func findErrors(lines []string) []reasonLine {
	last := findReason(lines)
	hasProcesses := slices.ContainsFunc(lines, func(line string) bool { return strings.HasPrefix(line, "[rank") || launcherMarks.areIn(line) })
	if !hasProcesses && !strings.Contains(last.text, "Connection closed by peer") { // Gloo's words
		return []reasonLine{last}
	}
	var own, echoes []reasonLine
	for _, e := range findLastExceptions(lines) {
		if isEcho(e.text) {
			echoes = append(echoes, e.reasonLine)
		} else {
			own = append(own, e.reasonLine)
		}
	}
	isOwnError := last.rank == rankError && !isEcho(last.text)
	if len(own) == 0 && !isOwnError {
		own = findSilentCrash(lines)
	}
	all := slices.Concat(own, echoes)
	isListed := slices.ContainsFunc(all, func(e reasonLine) bool { return e.text == last.text })
	if len(all) == 0 || (isOwnError && !isListed) {
		return slices.Concat(own, []reasonLine{last}, echoes)
	}
	return all
}

// findLastExceptions leaves out those of the launcher, those that have led to another, and those after which the work went on.
func findLastExceptions(lines []string) (found []processError) {
	isInFrames := map[string]bool{} // by prefix: the tracebacks of processes may be interleaved
	plain := 0
	hasLauncherSpoken := false
	for i, raw := range lines {
		prefix := strings.TrimSpace(rankPrefix.FindString(raw))
		switch line := cleanLine(raw); {
		case launcherMarks.areIn(line):
			hasLauncherSpoken = true
			isInFrames[prefix] = false
		case hasLauncherSpoken && prefix == "":
		case line == "", line[0] == ' ':
			isInFrames[prefix] = isInFrames[prefix] || strings.HasPrefix(line, `  File "`)
		case chainMarks.areIn(line):
			if n := len(found); n > 0 && found[n-1].prefix == prefix {
				found = found[:n-1]
			}
		case startsException(line), isInFrames[prefix] && rankOf(line) >= rankPlain:
			if prefix != "" {
				found = slices.DeleteFunc(found, func(e processError) bool { return e.prefix == prefix })
			}
			found = append(found, processError{newErrorLine(lines, i), prefix})
			isInFrames[prefix] = false
			plain = 0
		case rankOf(line) >= rankPlain:
			plain++
			if plain > maxMessageLines { // PyTorch gives a prefix only to an exception that nothing has caught
				found = slices.DeleteFunc(found, func(e processError) bool { return e.prefix == "" })
			}
		}
	}
	return found
}

// newErrorLine returns the error that begins in line i, and is followed by the output of other processes.
func newErrorLine(lines []string, i int) reasonLine {
	line := cleanLine(lines[i])
	found := reasonLine{text: withContinuation(line, lines[i+1:]), rank: rankError, ownLines: i + 1}
	if strings.HasSuffix(line, ":") {
		found.ownLines = min(i+2, len(lines))
	}
	return found
}
