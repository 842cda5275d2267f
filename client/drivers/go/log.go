package domicile

// #include <domicile.h>
import "C"

import "fmt"

// A LogLevel is the severity of a line passed to Config.Log.
type LogLevel int

// The levels, in order of severity.
const (
	LogDebug   LogLevel = C.DOM_LOG_DEBUG
	LogInfo    LogLevel = C.DOM_LOG_INFO
	LogWarning LogLevel = C.DOM_LOG_WARNING
	LogError   LogLevel = C.DOM_LOG_ERROR
)

func (l LogLevel) String() string {
	if l < LogDebug || l > LogError {
		return fmt.Sprintf("LogLevel(%d)", int(l))
	}
	return [...]string{LogDebug: "debug", LogInfo: "info", LogWarning: "warning", LogError: "error"}[l]
}

type logLine struct {
	level   LogLevel
	message string
}

// forwardLogs runs on its own goroutine, so that a slow logger delays no call.
func forwardLogs(lines <-chan logLine, log func(LogLevel, string)) {
	for line := range lines {
		log(line.level, line.message)
	}
}
