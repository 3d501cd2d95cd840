// One statement of the verdict: what is the case, and what to do about it.

export interface Finding {
  tone: "good" | "warning" | "bad" | "neutral";
  sentence: string;
  advice?: string;
  commands?: string[];
}
