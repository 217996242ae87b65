package config

// ContainerVariable is set by the container image. It changes only defaults, so unlike a setting in the environment, it
// never overrides a file.
const ContainerVariable = "MYELIN_CONTAINER"

// InContainer reports whether the environment is that of the container image.
func InContainer(env []string) bool { return Getenv(env)(ContainerVariable) != "" }

// PublicListeners returns the URLs of the default listeners on all interfaces.
func PublicListeners() []string { return []string{"tcp://:1883", "ws://:8083/mqtt"} }

// listenInContainer replaces the default listeners, because published ports do not lead to a container's loopback
// address. Like any public listener, they are refused without authentication.
func (l *loader) listenInContainer() {
	if len(l.listeners) > 0 {
		return
	}
	l.cfg.Listeners = nil
	for _, url := range PublicListeners() {
		l.addListener(Listener{URL: url}, listenerSource{at: Fault{Where: "the container's default"}})
	}
	l.cfg.Source.EarlierImport = false
}
