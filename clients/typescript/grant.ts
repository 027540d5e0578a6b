/** A grant, and the clock by which its holder counts the time that is left. */

/** @internal Returns monotonic milliseconds. backupThread converts its own readings to this thread's. */
export function steadyNow(): number {
  return Number(process.hrtime.bigint()) / 1e6;
}

/** @internal Measures elapsed milliseconds. It takes the larger reading of the monotonic and the wall clock, so that a suspend counts too. */
export class Clock {
  readonly #steady: number;
  readonly #wall: number;
  #most = 0;

  constructor(steady = steadyNow(), wall = Date.now()) {
    this.#steady = steady;
    this.#wall = wall;
  }

  elapsed(): number {
    this.#most = Math.max(this.#most, steadyNow() - this.#steady, Date.now() - this.#wall);
    return this.#most;
  }
}

/** An owner's right to a lease for a limited time. Its token is the fencing token, which rises with every new grant of the lease. */
export class Grant {
  #clock: Clock;
  #lasts: number;
  #over = false;
  /** @internal */
  marginMs = 0;
  /** @internal Applies the renewals that another thread has made. */
  refresh = (): void => {};

  /** @internal The clock was started before the request was sent. */
  constructor(readonly name: string, readonly owner: string, readonly token: number, readonly ttlMs: number, clock: Clock, parked = 0) {
    this.#clock = clock;
    this.#lasts = this.#counted(parked);
  }

  /**
   * Returns the milliseconds for which the holder may still act, by its own clock, or 0 if the grant has ended.
   * The renewals of run and once extend this time, but Client.renew does not.
   */
  remaining(): number {
    this.refresh();
    const left = this.#lasts - this.marginMs - this.#clock.elapsed();
    this.#over ||= !(left > 0);
    return this.#over ? 0 : left;
  }

  /** @internal Clocks of two machines differ in their rates by up to 0.1 %. */
  #counted(parked: number): number {
    return (Math.min(parked, this.#clock.elapsed()) + this.ttlMs) * 0.999;
  }

  /** @internal A grant that is over stays over. */
  renewed(clock: Clock): void {
    if (!this.#over && this.#counted(0) - clock.elapsed() > this.#lasts - this.#clock.elapsed()) {
      this.#clock = clock;
      this.#lasts = this.#counted(0);
    }
  }

  /** @internal */
  end(): void {
    this.#over = true;
  }
}
