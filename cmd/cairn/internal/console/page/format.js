// Number formatting.

const whole = new Intl.NumberFormat('en', { maximumFractionDigits: 0 });
const precise = new Intl.NumberFormat('en', { maximumSignificantDigits: 3 });

export const count = (n) => (n === undefined || n === null ? '–' : whole.format(n));

// short rounds large numbers to three significant digits.
export function short(n) {
  if (n === undefined || n === null) return '–';
  if (n < 10000) return n < 10 && n % 1 ? n.toFixed(1) : whole.format(n);
  const unit = n < 1e6 ? [1e3, 'k'] : n < 1e9 ? [1e6, 'M'] : [1e9, 'G'];
  return precise.format(n / unit[0]) + ' ' + unit[1];
}

export function bytes(n) {
  if (n === undefined || n === null || n < 0) return '–';
  for (const unit of ['B', 'KiB', 'MiB', 'GiB', 'TiB']) {
    if (n < 1000 || unit === 'TiB') return precise.format(n) + ' ' + unit;
    n /= 1024;
  }
}

export function micros(t) {
  if (t === undefined || t === null) return '–';
  if (t < 1000) return precise.format(t) + ' µs';
  return t < 1e6 ? precise.format(t / 1000) + ' ms' : precise.format(t / 1e6) + ' s';
}

export function seconds(s) {
  if (s === undefined || s === null || s < 0) return '–';
  if (s < 120) return whole.format(s) + ' s';
  if (s < 7200) return whole.format(s / 60) + ' min';
  return s < 172800 ? whole.format(s / 3600) + ' h' : whole.format(s / 86400) + ' days';
}

export const many = (n, one, more) => `${count(n)} ${n === 1 ? one : more}`;
