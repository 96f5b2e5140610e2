package main

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

type process struct {
	pid  int
	used time.Duration // with its children that have ended
}

// processes are these and all below them.
func processes(roots []string) (found []process) {
	parent := map[string]string{}
	ticks := map[string]int{}
	for _, file := range must(os.ReadDir("/proc")) {
		text, err := os.ReadFile("/proc/" + file.Name() + "/stat")
		if _, isNumber := strconv.Atoi(file.Name()); isNumber != nil || err != nil {
			continue
		}
		fields := strings.Fields(string(text[strings.LastIndex(string(text), ")")+1:]))
		parent[file.Name()] = fields[1]
		for _, field := range fields[11:15] {
			ticks[file.Name()] += must(strconv.Atoi(field))
		}
	}
	for pid := range ticks {
		for at := pid; at != ""; at = parent[at] {
			if slices.Contains(roots, at) {
				found = append(found, process{must(strconv.Atoi(pid)), time.Duration(ticks[pid]) * time.Second / 100})
				break
			}
		}
	}
	return found
}

// read gives nothing where the process has ended.
func (p process) read(file string) string {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/%s", p.pid, file))
	return string(text)
}

// processorTime of all processes, or of those whose title has one of these texts.
func processorTime(roots []string, titles ...string) (total time.Duration) {
	for _, p := range processes(roots) {
		if p.hasTitle(titles) {
			total += p.used
		}
	}
	return total
}

// privateMemory of the same, in bytes: without shared memory and files.
func privateMemory(roots []string, titles ...string) (total int) {
	for _, p := range processes(roots) {
		if _, rest, found := strings.Cut(p.read("status"), "RssAnon:"); found && p.hasTitle(titles) {
			total += must(strconv.Atoi(strings.Fields(rest)[0])) << 10
		}
	}
	return total
}

func (p process) hasTitle(titles []string) bool {
	return len(titles) == 0 || slices.ContainsFunc(titles, func(title string) bool { return strings.Contains(p.read("cmdline"), title) })
}
