export const BASE = __ENV.BASE_URL;
export const buyers = open('./buyers.json');

const sorted = (_, value) =>
  value && typeof value === 'object' && !Array.isArray(value)
    ? Object.fromEntries(
        Object.keys(value)
          .sort()
          .map((key) => [key, value[key]]),
      )
    : value;

// Logs what each function returns. The test compares these lines between the two programs.
export function show(cases) {
  for (const [name, run] of Object.entries(cases)) {
    let result;
    try {
      result = JSON.stringify(run(), sorted);
    } catch {
      result = 'throws';
    }
    console.log(`>> ${name}: ${result}`);
  }
}
