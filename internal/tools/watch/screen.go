package watch

// Control sequences. The table uses the alternate screen, so that the previous content of the terminal is restored.
const (
	// Enter switches to the alternate screen and hides the cursor. Leave restores both.
	Enter = "\x1b[?1049h\x1b[?25l\x1b[2J"
	Leave = "\x1b[?25h\x1b[?1049l"
)

// AppendFrame appends control sequences that replace the previous lines. Each line is overwritten in place to avoid
// flicker.
func AppendFrame(b []byte, lines []string) []byte {
	b = append(b, "\x1b[H"...)
	for i, line := range lines {
		if i > 0 {
			b = append(b, "\r\n"...)
		}
		b = append(b, line...)
		b = append(b, "\x1b[K"...)
	}
	return append(b, "\x1b[J"...)
}
