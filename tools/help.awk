# Prints the output of `make help` from the comments in the Makefile.

BEGIN {
	print "Usage: make TARGET [VARIABLE=value ...]"
}

/^##@ / {
	printf "\n%s\n", substr($0, 5)
}

/^## / {
	description[lines++] = substr($0, 4)
}

/^[a-z0-9-]+:/ {
	target = substr($0, 1, index($0, ":") - 1)
	for (i = 0; i < lines; i++) {
		printf "  %-20s %s\n", target, description[i]
		target = ""
	}
	lines = 0
}
