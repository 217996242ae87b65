//go:build linux

package bench

// Memory at rest depends neither on a load nor on the speed of the machine. The flag -rest therefore measures it alone,
// and renews its rows in the tables of the main run.

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// memoryFigures are what measureMemory records. The private memory omits mapped files, such as the program's own.
var memoryFigures = []Figure{
	{"resident", "resident memory without clients, MiB"},
	{"private", "the private part of it, MiB"},
}

// atRest returns the load quiet without its wake-ups and visits.
func atRest() Load {
	l := quiet()
	l.Figures = memoryFigures
	l.Aims = nil
	l.Trial = (*trial).measureMemory
	return l
}

// measureMemory stores a user and a role, and records the memory of the broker without clients.
func (x *trial) measureMemory() error {
	if err := errors.Join(x.storeRole(), x.allowPlain()); err != nil {
		return err
	}
	resident, err := x.rest()
	if err != nil {
		return err
	}
	private, err := x.p.private()
	x.got["resident"] = math.Round(resident / (1 << 20))
	x.got["private"] = math.Round(float64(private) / (1 << 20))
	return err
}

// publishRest puts the results of atRest into the documents of the repository at root.
func (r *Report) publishRest(root string) error {
	return renewRows(filepath.Join(root, benchmarks), r.forDocuments().others(), 2)
}

// renewRows puts the rows of a table into the first table of a file that begins with the same columns. The first row
// replaces the row with its labels. Each further row replaces the next one if that has its labels, and is inserted
// otherwise. Additional columns get a dash.
func renewRows(file, table string, labels int) error {
	b, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	lines := strings.Split(string(b), "\n")
	fresh := strings.Split(strings.TrimSpace(table), "\n")
	head, rows := fresh[0], fresh[2:]
	top := slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(line, head) })
	if top < 0 {
		return fmt.Errorf("renew rows in %s: no table begins with %s", file, head)
	}
	padding := strings.Repeat(" - |", strings.Count(lines[top], "|")-strings.Count(head, "|"))
	at := top
	for !strings.HasPrefix(lines[at], labelsOf(rows[0], labels)) {
		at++
		if at == len(lines) || lines[at] == "" {
			return fmt.Errorf("renew rows in %s: the table has no row %s", file, labelsOf(rows[0], labels))
		}
	}
	for _, row := range rows {
		if strings.HasPrefix(lines[at], labelsOf(row, labels)) {
			lines[at] = row + padding
		} else {
			lines = slices.Insert(lines, at, row+padding)
		}
		at++
	}
	return os.WriteFile(file, []byte(strings.Join(lines, "\n")), 0o644)
}

// labelsOf returns the first n cells of a row.
func labelsOf(row string, n int) string {
	return strings.Join(strings.SplitAfter(row, "|")[:n+1], "")
}
