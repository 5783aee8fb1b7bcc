/**
 * An error response, which is sent as plain text. Consul's clients match statuses and phrases, so
 * both are part of the API.
 */
export class Refusal extends Error {
  override readonly name = "Refusal";
  readonly status: number;
  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

/** Quotes the start of a client's text, so that a message does not grow with its input. */
export function quoteStart(text: string): string {
  return JSON.stringify(text.slice(0, 80));
}
