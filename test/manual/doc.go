// Package manual tests the README, and the starting and task pages of the manual. It turns each page into a shell
// script, which runs its commands and checks its configurations, in namespaces of its own.
//
// testdata/shell.sh has the functions of these scripts. A page begins with the broker of `myelin serve --init`, and
// with what its function in testdata/pages.sh prepares.
package manual
