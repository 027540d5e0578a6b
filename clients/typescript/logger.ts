import { inspect } from "node:util";

/** The part of `console`, pino or winston that a client uses. */
export interface Logger {
  warn(message: string): void;
  error(message: string): void;
}

/**
 * Returns a logger that never throws or rejects, and emits a process warning if logger does.
 *
 * The client logs from timers and between renewals, where an exception would end the process or the renewals.
 */
export function guardLogger(logger: Logger): Logger {
  const guard = (level: keyof Logger) => async (message: string): Promise<void> => {
    try {
      await logger[level](message);
    } catch (error) {
      process.emitWarning(`${message} (the logger has failed: ${inspect(error)})`);
    }
  };
  return { warn: guard("warn"), error: guard("error") };
}
