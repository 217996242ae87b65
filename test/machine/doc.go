// Package machine tests the Debian package and the image on a real Debian with systemd. `make test-machine` runs it.
//
// guest.sh builds the guest. QEMU boots it with software emulation and without a way out, so the tests need no
// virtualization and reach no other machine. Each test gets a copy of the guest's disk, and a scenario in testdata. A
// scenario is a Bash script with one function for each boot, which follows the commands of the manual.
// testdata/boot.sh has the steps that the scenarios share. The consoles are in bin/machine/*.log.
//
// Emulation is slow, so no test judges a time. The three guests of the cluster run User-mode Linux instead, in a
// network namespace. They have real clocks, and need a quiet host.
package machine
